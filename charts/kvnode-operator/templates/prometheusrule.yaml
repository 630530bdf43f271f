{{- if .Values.metrics.rules.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "kvnode-operator.metadata" (dict "root" . "name" (include "kvnode-operator.fullname" .) "labels" .Values.metrics.rules.labels) | nindent 2 }}
spec:
  {{- /* Not rendered as templates: the rules' own {{ $labels }} are Prometheus's. */}}
  {{- $rules := .Files.Get "rules/kvnode.yaml" | replace "RUNBOOK_URL" .Values.metrics.rules.runbookUrl }}
  {{- $rules = replace "OPERATOR_NAMESPACE" (include "kvnode-operator.namespace" .) $rules }}
  {{- $rules | nindent 2 }}
{{- end }}
