{{- /* A net for mistakes: as long as an EtcdCluster exists, what its members run on and keep their data on is not taken away. */ -}}
{{- if and .Values.admissionPolicy.protectMembers (.Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy") }}
{{- $name := printf "%s-members" (include "kvnode-operator.clusterName" .) }}
{{- $user := printf "system:serviceaccount:%s:%s" (include "kvnode-operator.namespace" .) (include "kvnode-operator.serviceAccountName" .) }}
{{- $mark := "kvnode.io/unprotected" }}
{{- $through := printf "if you mean it, first annotate this object with %s=true" $mark }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  {{- include "kvnode-operator.metadata" (dict "root" . "name" $name "namespaced" false) | nindent 2 }}
spec:
  # Where it cannot be evaluated it holds up nothing.
  failurePolicy: Ignore
  # The rules are evaluated with each cluster in the namespace of the object.
  paramKind:
    apiVersion: kvnode.io/v1alpha1
    kind: EtcdCluster
  matchConstraints:
    {{- with .Values.watchNamespaces }}
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values: {{ toJson . }}
    {{- end }}
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [persistentvolumeclaims, configmaps]
    - apiGroups: [apps]
      apiVersions: [v1]
      operations: [UPDATE, DELETE]
      resources: [statefulsets, statefulsets/scale]
  matchConditions:
  # Kubernetes itself deletes what belongs to a namespace or an owner that goes.
  - name: others
    expression: >-
      !(request.userInfo.username in ['{{ $user }}', 'system:kube-controller-manager'])
      && !request.userInfo.username.startsWith('system:serviceaccount:kube-system:')
  # The mark has to be there before: the write that is refused cannot bring it.
  - name: unmarked
    expression: >-
      !has(oldObject.metadata.annotations) || !('{{ $mark }}' in oldObject.metadata.annotations)
      || oldObject.metadata.annotations['{{ $mark }}'] != 'true'
  validations:
  - expression: >-
      request.resource.resource != 'persistentvolumeclaims'
      || !oldObject.metadata.name.matches('^data-' + params.metadata.name + '-[0-9]+$')
    message: >-
      a member of an EtcdCluster has its data here; to replace the member create an EtcdOperation of type ReplaceMember, and
      to give the data up delete the EtcdCluster first; {{ $through }}
  - expression: >-
      request.resource.resource != 'configmaps' || oldObject.metadata.name != params.metadata.name + '-identity'
    message: this records how an EtcdCluster began; delete the EtcdCluster first; {{ $through }}
  # An object for scaling leaves the number out if it is 0, and has no annotations.
  - expression: >-
      request.resource.resource != 'statefulsets' || oldObject.metadata.name != params.metadata.name
      || (request.operation == 'UPDATE' && (has(object.spec.replicas) ? object.spec.replicas : 0)
      >= (has(oldObject.spec.replicas) ? oldObject.spec.replicas : 0))
    message: >-
      this runs the members of an EtcdCluster; scale the EtcdCluster instead, have it hibernate, or delete it;
      {{ $through }}, and patch or delete it (kubectl scale does not see annotations)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  {{- include "kvnode-operator.metadata" (dict "root" . "name" $name "namespaced" false) | nindent 2 }}
spec:
  policyName: {{ $name }}
  paramRef:
    selector: {}
    parameterNotFoundAction: Allow
  validationActions: [Deny]
{{- end }}
