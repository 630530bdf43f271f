# For Crossplane 2 with function-patch-and-transform: a kind KeyValueStore of your platform, of which each object becomes an
# EtcdCluster with the same name in the same namespace.
apiVersion: apiextensions.crossplane.io/v2
kind: CompositeResourceDefinition
metadata:
  name: keyvaluestores.example.com
spec:
  scope: Namespaced
  group: example.com
  names: { kind: KeyValueStore, plural: keyvaluestores }
  versions:
  - name: v1
    served: true
    referenceable: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            properties:
              members: { type: integer, enum: [1, 3, 5, 7], default: 3 }
              size: { type: string, default: 8Gi }
          status:
            type: object
            properties:
              endpoint: { type: string }
---
apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata:
  name: keyvaluestores-kvnode
spec:
  compositeTypeRef: { apiVersion: example.com/v1, kind: KeyValueStore }
  mode: Pipeline
  pipeline:
  - step: cluster
    functionRef: { name: function-patch-and-transform }
    input:
      apiVersion: pt.fn.crossplane.io/v1beta1
      kind: Resources
      resources:
      - name: cluster
        base: { apiVersion: kvnode.io/v1alpha1, kind: EtcdCluster, spec: {} }
        patches:
        - { type: FromCompositeFieldPath, fromFieldPath: metadata.name, toFieldPath: metadata.name }
        - { type: FromCompositeFieldPath, fromFieldPath: spec.members, toFieldPath: spec.replicas }
        - { type: FromCompositeFieldPath, fromFieldPath: spec.size, toFieldPath: spec.storage.size }
        - { type: ToCompositeFieldPath, fromFieldPath: status.endpoint, toFieldPath: status.endpoint }
        readinessChecks:
        - { type: MatchCondition, matchCondition: { type: Ready, status: "True" } }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: crossplane-kvnode
  labels:
    rbac.crossplane.io/aggregate-to-crossplane: "true"
rules:
- apiGroups: [kvnode.io]
  resources: [etcdclusters]
  verbs: [get, list, watch, create, update, patch, delete]
