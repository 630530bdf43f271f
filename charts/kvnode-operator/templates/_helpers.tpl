{{- define "kvnode-operator.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{- define "kvnode-operator.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 63 | trimSuffix "-" -}}
{{- else -}}
{{- $name := include "kvnode-operator.name" . -}}
{{- if contains $name .Release.Name -}}
{{- .Release.Name | trunc 63 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name $name | trunc 63 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "kvnode-operator.namespace" -}}
{{- default .Release.Namespace .Values.namespaceOverride -}}
{{- end -}}

{{- /* For what lives in no namespace: releases of one name in two namespaces must not share it. */ -}}
{{- define "kvnode-operator.clusterName" -}}
{{- printf "%s-%s" (include "kvnode-operator.fullname" .) (include "kvnode-operator.namespace" .) -}}
{{- end -}}

{{- define "kvnode-operator.selectorLabels" -}}
app.kubernetes.io/name: {{ include "kvnode-operator.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: operator
{{- end -}}

{{- define "kvnode-operator.labels" -}}
{{ include "kvnode-operator.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/part-of: kvnode
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- /* The metadata every object begins with: dict "root" $ "name" NAME ["labels" MAP] ["annotations" MAP] ["namespace" NAME | "namespaced" false]. */ -}}
{{- define "kvnode-operator.metadata" -}}
name: {{ .name }}
{{- if ne (toString .namespaced) "false" }}
namespace: {{ default (include "kvnode-operator.namespace" .root) .namespace }}
{{- end }}
labels:
  {{- include "kvnode-operator.labels" .root | nindent 2 }}
  {{- with .labels }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with merge (dict) (default (dict) .annotations) .root.Values.commonAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "kvnode-operator.serviceAccountName" -}}
{{- if .Values.serviceAccount.create -}}
{{- default (include "kvnode-operator.fullname" .) .Values.serviceAccount.name -}}
{{- else -}}
{{- default "default" .Values.serviceAccount.name -}}
{{- end -}}
{{- end -}}

{{- /*
registry/repository:tag@digest of: dict "image" VALUES "root" $. With a digest the tag is only read by people.
The repository may be a full name. As for container engines, its first part is a host if it has a dot or a port, or is localhost.
*/ -}}
{{- define "kvnode-operator.image" -}}
{{- $digest := regexFind "@.*$" .image.repository -}}
{{- $name := trimSuffix $digest .image.repository -}}
{{- $tag := regexFind ":[^/]*$" $name -}}
{{- $name = trimSuffix $tag $name -}}
{{- if and .image.registry (not (regexMatch "^([^/]*[.:][^/]*|localhost)/" $name)) -}}
{{- $name = printf "%s/%s" .image.registry $name -}}
{{- end -}}
{{- printf "%s:%s" $name (coalesce .image.tag (trimPrefix ":" $tag) .root.Chart.AppVersion) -}}
{{- with default (trimPrefix "@" $digest) .image.digest -}}
{{- printf "@%s" . -}}
{{- end -}}
{{- end -}}
