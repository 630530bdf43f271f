# Each member runs in a zone of its own, so the cluster outlives the loss of one zone. A member waits if no zone is free.
apiVersion: kvnode.io/v1alpha1
kind: EtcdCluster
metadata:
  name: core
spec:
  replicas: 3
  storage:
    size: 1Gi
  scheduling:
    topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      minDomains: 3
      whenUnsatisfiable: DoNotSchedule
      labelSelector:
        matchLabels:
          app.kubernetes.io/component: member
          kvnode.io/cluster: core
