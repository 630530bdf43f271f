{{- define "kvnode-cluster.name" -}}
{{ .Values.name | default .Release.Name }}
{{- end }}

{{/* The version of the chart is no label: an upgrade of the chart alone must not change the objects. */}}
{{- define "kvnode-cluster.labels" -}}
{{- $own := dict "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/managed-by" .Release.Service -}}
{{ merge $own .Values.commonLabels | toYaml }}
{{- end }}
