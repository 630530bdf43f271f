# Clusters that others depend on: a second operator on another node stands by, the volumes of members cannot be deleted by mistake,
# and Prometheus and Grafana watch. The monitors and the alerts need the Prometheus operator.
replicaCount: 2
podDisruptionBudget:
  enabled: true
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        app.kubernetes.io/name: kvnode-operator
admissionPolicy:
  protectMembers: true
metrics:
  serviceMonitor:
    enabled: true
  podMonitor:
    enabled: true
  rules:
    enabled: true
  dashboards:
    enabled: true
