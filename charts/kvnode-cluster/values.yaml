# The specs below reach the API server as they are, and it checks them. `kubectl explain` describes their fields.

# name is that of the EtcdCluster. It defaults to the name of the release.
name: ""

# keep leaves the EtcdCluster in place when the release is uninstalled.
keep: true

# commonLabels are added to every object of the chart.
commonLabels: {}

# cluster is the spec of the EtcdCluster.
cluster:
  replicas: 3

# schedules are specs of EtcdBackupSchedules without clusterRef. Each key is the name of an object.
schedules: {}

# users are specs of EtcdUsers without clusterRef. Each key is the name of an object. They count once cluster.auth is set.
users: {}
