# For the flag --custom-resource-state-config-file of kube-state-metrics. It needs the rights to list and watch these kinds and
# CustomResourceDefinitions.
kind: CustomResourceStateMetrics
spec:
  resources:
  - groupVersionKind: { group: kvnode.io, version: v1alpha1, kind: EtcdCluster }
    metricNamePrefix: kube_etcdcluster
    labelsFromPath:
      namespace: [metadata, namespace]
      name: [metadata, name]
    metrics:
    - name: status_condition
      help: 1 while the condition is True.
      each:
        type: Gauge
        gauge: { path: [status, conditions], labelsFromPath: { type: [type] }, valueFrom: [status] }
    - name: spec_replicas
      help: Members that are asked for.
      each:
        type: Gauge
        gauge: { path: [spec, replicas], nilIsZero: true }
    - name: status_ready_replicas
      help: Voters that are healthy.
      each:
        type: Gauge
        gauge: { path: [status, readyReplicas], nilIsZero: true }
  - groupVersionKind: { group: kvnode.io, version: v1alpha1, kind: EtcdBackup }
    metricNamePrefix: kube_etcdbackup
    labelsFromPath:
      namespace: [metadata, namespace]
      name: [metadata, name]
      cluster: [spec, clusterRef, name]
    metrics:
    - name: status_condition
      help: 1 while the condition is True.
      each:
        type: Gauge
        gauge: { path: [status, conditions], labelsFromPath: { type: [type] }, valueFrom: [status] }
    - name: status_phase
      help: 1 for the present phase.
      each:
        type: StateSet
        stateSet: { path: [status, phase], labelName: phase, list: [Pending, Running, Succeeded, Failed] }
    - name: status_stored_size_bytes
      help: Size of the stored object.
      each:
        type: Gauge
        gauge: { path: [status, storedSizeBytes], nilIsZero: true }
  - groupVersionKind: { group: kvnode.io, version: v1alpha1, kind: EtcdBackupSchedule }
    metricNamePrefix: kube_etcdbackupschedule
    labelsFromPath:
      namespace: [metadata, namespace]
      name: [metadata, name]
      cluster: [spec, clusterRef, name]
    metrics:
    - name: status_condition
      help: 1 while the condition is True.
      each:
        type: Gauge
        gauge: { path: [status, conditions], labelsFromPath: { type: [type] }, valueFrom: [status] }
    - name: status_last_success_timestamp_seconds
      help: End of the newest successful backup; 0 if there is none.
      each:
        type: Gauge
        gauge: { path: [status, lastSuccessfulTime], nilIsZero: true }
  - groupVersionKind: { group: kvnode.io, version: v1alpha1, kind: EtcdOperation }
    metricNamePrefix: kube_etcdoperation
    labelsFromPath:
      namespace: [metadata, namespace]
      name: [metadata, name]
      cluster: [spec, clusterRef, name]
    metrics:
    - name: status_condition
      help: 1 while the condition is True.
      each:
        type: Gauge
        gauge: { path: [status, conditions], labelsFromPath: { type: [type] }, valueFrom: [status] }
    - name: status_phase
      help: 1 for the present phase.
      each:
        type: StateSet
        stateSet: { path: [status, phase], labelName: phase, list: [Scheduled, Pending, Running, Succeeded, Failed] }
  - groupVersionKind: { group: kvnode.io, version: v1alpha1, kind: EtcdUser }
    metricNamePrefix: kube_etcduser
    labelsFromPath:
      namespace: [metadata, namespace]
      name: [metadata, name]
      cluster: [spec, clusterRef, name]
    metrics:
    - name: status_condition
      help: 1 while the condition is True.
      each:
        type: Gauge
        gauge: { path: [status, conditions], labelsFromPath: { type: [type] }, valueFrom: [status] }
