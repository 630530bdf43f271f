# A cluster that grows, with a restart that waits for it, and a user whose name is taken.
apiVersion: v1
kind: List
items:
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdCluster
  metadata:
    name: core
    namespace: db
    uid: c-1
    generation: 5
    creationTimestamp: "2026-12-01T08:00:00Z"
  spec:
    replicas: 5
  status:
    observedGeneration: 5
    replicas: 5
    readyReplicas: 3
    ready: 3/5
    summary: "ScaleUp: 6/9"
    version: 3.7.0
    leader: core-0
    endpoint: https://core-client.db.svc:2379
    certificatesExpire: "2027-03-01"
    operation: {type: ScaleUp, startedAt: "2026-12-21T11:18:00Z", progress: {done: 6, total: 9, percent: 66, since: "2026-12-21T11:19:00Z"}}
    waiting: {reason: ScalingUp, message: "waiting for learner core-3 to catch up with the leader", since: "2026-12-21T11:19:18Z"}
    conditions:
    - {type: Ready, status: "False", reason: ScalingUp, message: "waiting for learner core-3 to catch up with the leader (since 2026-12-21T11:19:18Z)", observedGeneration: 5, lastTransitionTime: "2026-12-21T11:18:00Z"}
    - {type: Available, status: "True", reason: QuorumAvailable, message: a linearizable read was answered, observedGeneration: 5, lastTransitionTime: "2026-12-01T08:01:00Z"}
    - {type: Progressing, status: "True", reason: ScalingUp, message: "waiting for learner core-3 to catch up with the leader (since 2026-12-21T11:19:18Z)", observedGeneration: 5, lastTransitionTime: "2026-12-21T11:18:00Z"}
    - {type: Degraded, status: "False", reason: Healthy, message: nothing is broken, observedGeneration: 5, lastTransitionTime: "2026-12-18T12:00:00Z"}
    - {type: TLSReady, status: "True", reason: CertificatesValid, message: every certificate is valid; the first expires on 2027-03-01, observedGeneration: 5, lastTransitionTime: "2026-12-01T08:01:00Z"}
    - {type: SpaceLow, status: "True", reason: DiskLow, message: a volume is nearly full, observedGeneration: 5, lastTransitionTime: "2026-12-21T11:17:00Z"}
    - {type: BackupHealthy, status: Unknown, reason: NoSchedule, message: no EtcdBackupSchedule names this cluster, observedGeneration: 5, lastTransitionTime: "2026-12-01T08:01:00Z"}
    members:
    - {name: core-0, id: 8e9e05c52164694d, role: Leader, learner: false, healthy: "True", version: 3.7.0}
    - {name: core-1, id: 91bc3c398fb3c146, role: Follower, learner: false, healthy: "True", version: 3.7.0}
    - {name: core-2, id: fd422379fda50e48, role: Follower, learner: false, healthy: "True", version: 3.7.0}
    - {name: core-3, id: 0e9e05c52164694d, role: Learner, learner: true, healthy: "True", version: 3.7.0}
    - {name: core-4, role: Joining, learner: false, healthy: Unknown}
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdOperation
  metadata: {name: core-restart-x7k2p, namespace: db, creationTimestamp: "2026-12-21T11:17:00Z"}
  spec: {clusterRef: {name: core}, type: Restart}
  status:
    phase: Pending
    conditions:
    - {type: Ready, status: "False", reason: ClusterNotReady, message: waits until the cluster is ready, lastTransitionTime: "2026-12-21T11:17:00Z"}
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdUser
  metadata: {name: orders, namespace: db, creationTimestamp: "2026-12-21T11:18:00Z"}
  spec: {clusterRef: {name: core}}
  status:
    conditions:
    - {type: Ready, status: "False", reason: UserExists, message: etcd has a user orders that was not made for this EtcdUser, lastTransitionTime: "2026-12-21T11:18:00Z"}
- kind: Metrics
  metadata: {name: core-0}
  text: |
    etcd_server_proposals_committed_total 204883
    etcd_server_proposals_applied_total 204883
- kind: Metrics
  metadata: {name: core-3}
  text: |
    etcd_server_proposals_committed_total 204870
    etcd_server_proposals_applied_total 201000
- apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata: {name: core, namespace: db, generation: 2}
  status: {observedGeneration: 2, disruptionsAllowed: 0, currentHealthy: 3, desiredHealthy: 3, expectedPods: 5}
