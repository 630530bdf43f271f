apiVersion: kvnode.io/v1alpha1
kind: EtcdCluster
metadata:
  name: {{ include "kvnode-cluster.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvnode-cluster.labels" . | nindent 4 }}
  {{- if .Values.keep }}
  annotations:
    helm.sh/resource-policy: keep
  {{- end }}
spec: {{- toYaml .Values.cluster | nindent 2 }}
