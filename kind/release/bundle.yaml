{{- /* What the Operator Lifecycle Manager is to install. bundle.sh has helm render it among the chart's own templates, so that
deployment, rights and kinds are those of the chart. */ -}}
{{- $deployment := include (print $.Template.BasePath "/deployment.yaml") . | fromYaml }}
{{- $lease := include (print $.Template.BasePath "/rbac.yaml") . | splitList "\n---\n" | first | fromYaml }}
{{- $account := include "kvnode-operator.serviceAccountName" . }}
{{- $about := .Chart.Annotations }}
apiVersion: operators.coreos.com/v1alpha1
kind: ClusterServiceVersion
metadata:
  name: {{ .Chart.Name }}.v{{ .Chart.Version }}
  namespace: placeholder
  annotations:
    capabilities: {{ index $about "artifacthub.io/operatorCapabilities" | title }}
    categories: {{ index $about "artifacthub.io/category" | title }}
    containerImage: {{ include "kvnode-operator.image" (dict "image" .Values.image "root" .) }}
    repository: {{ .Chart.Home }}
    alm-examples: {{ index $about "artifacthub.io/crdsExamples" | fromYamlArray | toJson | quote }}
spec:
  displayName: kvnode
  description: {{ .Chart.Description }}
  version: {{ .Chart.Version }}
  minKubeVersion: {{ .Chart.KubeVersion | trimPrefix ">=" | trimSuffix "-0" }}
  maturity: alpha
  keywords: {{ toJson .Chart.Keywords }}
  icon:
  - mediatype: image/svg+xml
    base64data: {{ `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 64 64" fill="#3568c0"><circle cx="32" cy="14" r="11"/><circle cx="13" cy="48" r="11"/><circle cx="51" cy="48" r="11"/></svg>` | b64enc }}
  provider:
    name: kvnode
    url: {{ .Chart.Home }}
  links:
  - name: Documents
    url: {{ .Chart.Home }}/blob/main/operator/docs/README.md
  installModes:
  {{- range $type, $supported := dict "OwnNamespace" false "SingleNamespace" false "MultiNamespace" false "AllNamespaces" true }}
  - type: {{ $type }}
    supported: {{ $supported }}
  {{- end }}
  # For registries that have to hold copies of all images.
  relatedImages:
  - name: operator
    image: {{ include "kvnode-operator.image" (dict "image" .Values.image "root" .) }}
  - name: kvnode
    image: {{ include "kvnode-operator.image" (dict "image" .Values.memberImage "root" .) }}
  customresourcedefinitions:
    owned:
    {{- index $about "artifacthub.io/crds" | fromYamlArray | toYaml | nindent 4 }}
  install:
    strategy: deployment
    spec:
      permissions:
      - serviceAccountName: {{ $account }}
        rules:
          {{- toYaml $lease.rules | nindent 10 }}
      clusterPermissions:
      - serviceAccountName: {{ $account }}
        rules:
          {{- include "kvnode-operator.clusterRules" . | fromYamlArray | toYaml | nindent 10 }}
          {{- include "kvnode-operator.namespacedRules" . | fromYamlArray | toYaml | nindent 10 }}
      deployments:
      - name: {{ $deployment.metadata.name }}
        spec:
          {{- toYaml $deployment.spec | nindent 10 }}
