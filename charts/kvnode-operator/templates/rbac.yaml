{{- if .Values.rbac.create }}
{{- $name := include "kvnode-operator.fullname" . }}
{{- $clusterName := include "kvnode-operator.clusterName" . }}
{{- $subject := dict "kind" "ServiceAccount" "name" (include "kvnode-operator.serviceAccountName" .) "namespace" (include "kvnode-operator.namespace" .) }}
# The lease that replicas compete for, in the operator's own namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "kvnode-operator.metadata" (dict "root" . "name" (printf "%s-lease" $name)) | nindent 2 }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ $name | quote }}]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "kvnode-operator.metadata" (dict "root" . "name" (printf "%s-lease" $name)) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-lease
subjects:
- {{- toYaml $subject | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  {{- include "kvnode-operator.metadata" (dict "root" . "name" $clusterName "namespaced" false) | nindent 2 }}
rules:
{{ include "kvnode-operator.clusterRules" . }}
{{- if not .Values.watchNamespaces }}
{{ include "kvnode-operator.namespacedRules" . }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  {{- include "kvnode-operator.metadata" (dict "root" . "name" $clusterName "namespaced" false) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $clusterName }}
subjects:
- {{- toYaml $subject | nindent 2 }}
{{- range $namespace := .Values.watchNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "kvnode-operator.metadata" (dict "root" $ "name" $name "namespace" $namespace) | nindent 2 }}
rules:
{{ include "kvnode-operator.namespacedRules" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "kvnode-operator.metadata" (dict "root" $ "name" $name "namespace" $namespace) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
- {{- toYaml $subject | nindent 2 }}
{{- end }}
{{- if .Values.rbac.aggregateClusterRoles }}
---
# Users who may view a namespace may see our kinds in it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  {{- include "kvnode-operator.metadata" (dict "root" . "name" (printf "%s-view" $clusterName) "namespaced" false "labels" (dict "rbac.authorization.k8s.io/aggregate-to-view" "true" "rbac.authorization.k8s.io/aggregate-to-edit" "true" "rbac.authorization.k8s.io/aggregate-to-admin" "true")) | nindent 2 }}
rules:
- apiGroups: [kvnode.io]
  resources: [etcdclusters, etcdbackups, etcdbackupschedules, etcdoperations, etcdusers]
  verbs: [get, list, watch]
---
# Users who may edit a namespace may make and change them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  {{- include "kvnode-operator.metadata" (dict "root" . "name" (printf "%s-edit" $clusterName) "namespaced" false "labels" (dict "rbac.authorization.k8s.io/aggregate-to-edit" "true" "rbac.authorization.k8s.io/aggregate-to-admin" "true")) | nindent 2 }}
rules:
- apiGroups: [kvnode.io]
  resources: [etcdclusters, etcdbackups, etcdbackupschedules, etcdoperations, etcdusers]
  verbs: [create, update, patch, delete, deletecollection]
- apiGroups: [kvnode.io]
  resources: [etcdclusters/scale]
  verbs: [get, update, patch]
{{- end }}
{{- end }}
