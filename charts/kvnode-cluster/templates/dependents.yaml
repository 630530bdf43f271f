{{- $reference := dict "clusterRef" (dict "name" (include "kvnode-cluster.name" .)) }}
{{- range $kind, $specs := dict "EtcdBackupSchedule" .Values.schedules "EtcdUser" .Values.users }}
{{- range $name, $spec := $specs }}
{{- if kindIs "map" $spec }}
---
apiVersion: kvnode.io/v1alpha1
kind: {{ $kind }}
metadata:
  name: {{ $name | quote }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "kvnode-cluster.labels" $ | nindent 4 }}
spec: {{- mergeOverwrite (deepCopy $spec) $reference | toYaml | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
