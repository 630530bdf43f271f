# A cluster of three that is well, as `kubectl get -o yaml` lists it, and what its members tell at /metrics.
apiVersion: v1
kind: List
items:
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdCluster
  metadata:
    name: core
    namespace: db
    uid: c-1
    generation: 4
    creationTimestamp: "2026-12-01T08:00:00Z"
  spec:
    replicas: 3
  status:
    observedGeneration: 4
    replicas: 3
    readyReplicas: 3
    ready: 3/3
    summary: Healthy
    version: 3.7.0
    image: example.com/kvnode:1.2
    clusterId: 5f1c9e0d723d0b01
    leader: core-1
    endpoint: https://core-client.db.svc:2379
    certificatesExpire: "2027-03-01"
    lastBackupTime: "2026-12-21T11:00:04Z"
    conditions:
    - {type: Ready, status: "True", reason: Healthy, message: all 3 members vote and are healthy, observedGeneration: 4, lastTransitionTime: "2026-12-18T12:00:00Z"}
    - {type: Available, status: "True", reason: QuorumAvailable, message: a linearizable read was answered, observedGeneration: 4, lastTransitionTime: "2026-12-01T08:01:00Z"}
    - {type: Progressing, status: "False", reason: Settled, message: nothing is being changed, observedGeneration: 4, lastTransitionTime: "2026-12-18T12:00:00Z"}
    - {type: Degraded, status: "False", reason: Healthy, message: nothing is broken, observedGeneration: 4, lastTransitionTime: "2026-12-18T12:00:00Z"}
    - {type: TLSReady, status: "True", reason: CertificatesValid, message: every certificate is valid; the first expires on 2027-03-01, observedGeneration: 4, lastTransitionTime: "2026-12-01T08:01:00Z"}
    - {type: BackupHealthy, status: "True", reason: BackupFresh, message: "schedule hourly: the newest backup succeeded at 2026-12-21T11:00:04Z", observedGeneration: 4, lastTransitionTime: "2026-12-01T09:01:00Z"}
    - {type: UpdateAvailable, status: "False", reason: UpToDate, message: pods are made as this operator makes them, observedGeneration: 4, lastTransitionTime: "2026-12-01T08:01:00Z"}
    members:
    - {name: core-0, id: 8e9e05c52164694d, role: Follower, learner: false, healthy: "True", version: 3.7.0}
    - {name: core-1, id: 91bc3c398fb3c146, role: Leader, learner: false, healthy: "True", version: 3.7.0}
    - {name: core-2, id: fd422379fda50e48, role: Follower, learner: false, healthy: "True", version: 3.7.0}
- apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata: {name: core, namespace: db, generation: 1}
  status: {observedGeneration: 1, disruptionsAllowed: 1, currentHealthy: 3, desiredHealthy: 2, expectedPods: 3}
- apiVersion: v1
  kind: Pod
  metadata: {name: core-0, namespace: db}
  spec: {nodeName: worker-1, containers: []}
  status: {phase: Running}
- apiVersion: v1
  kind: Pod
  metadata: {name: core-1, namespace: db}
  spec: {nodeName: worker-2, containers: []}
  status: {phase: Running}
- apiVersion: v1
  kind: Pod
  metadata: {name: core-2, namespace: db}
  spec: {nodeName: worker-3, containers: []}
  status: {phase: Running}
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdBackupSchedule
  metadata: {name: hourly, namespace: db}
  spec: {clusterRef: {name: core}, schedule: "0 * * * *", store: {s3: {bucket: backups}}}
  status: {nextScheduleTime: "2026-12-21T12:00:00Z"}
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdBackup
  metadata: {name: hourly-2612211100, namespace: db, creationTimestamp: "2026-12-21T11:00:00Z"}
  spec: {clusterRef: {name: core}, store: {s3: {bucket: backups}}}
  status:
    conditions:
    - {type: Ready, status: "True", reason: Succeeded, message: stored, lastTransitionTime: "2026-12-21T11:00:09Z"}
# Another cluster's: it is not shown.
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdBackup
  metadata: {name: other-2612211100, namespace: db, creationTimestamp: "2026-12-21T11:00:00Z"}
  spec: {clusterRef: {name: other}, store: {s3: {bucket: backups}}}
- kind: Metrics
  metadata: {name: core-0}
  text: |
    # TYPE etcd_debugging_mvcc_current_revision gauge
    etcd_debugging_mvcc_current_revision 190231
    etcd_server_proposals_committed_total 204881
    etcd_server_proposals_applied_total 204880
    etcd_mvcc_db_total_size_in_bytes 120000000
    kvnode_volume_size_bytes 8000000000
    kvnode_volume_available_bytes 7000000000
- kind: Metrics
  metadata: {name: core-1}
  text: |
    etcd_debugging_mvcc_current_revision 190233
    etcd_server_proposals_committed_total 204883
    etcd_server_proposals_applied_total 204883
    etcd_mvcc_db_total_size_in_bytes 120000000
    kvnode_volume_size_bytes 8000000000
    kvnode_volume_available_bytes 7000000000
- kind: Metrics
  metadata: {name: core-2}
  error: 'pods "core-2" is forbidden: User "jane" cannot create resource "pods/portforward"'
