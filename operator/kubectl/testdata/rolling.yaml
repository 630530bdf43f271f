# A cluster whose first restarted member is on its way back.
apiVersion: v1
kind: List
items:
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdCluster
  metadata: {name: core, namespace: db, generation: 2}
  spec: {replicas: 3}
  status:
    observedGeneration: 2
    operation: {type: Roll, startedAt: "2026-12-21T11:18:00Z", progress: {done: 1, total: 3, percent: 33, since: "2026-12-21T11:19:00Z"}}
    waiting: {reason: WaitingForPod, message: "waiting for pod core-2 to start", since: "2026-12-21T11:19:18Z"}
    members:
    - {name: core-0, id: a0, role: Leader, learner: false, healthy: "True"}
    - {name: core-1, id: a1, role: Follower, learner: false, healthy: "True"}
    - {name: core-2, id: a2, role: Unknown, learner: false, healthy: "Unknown"}
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdBackup
  metadata: {name: core-x7k2p, namespace: db, creationTimestamp: "2026-12-21T11:19:00Z"}
  spec: {clusterRef: {name: core}, store: {s3: {bucket: backups}}}
  status:
    conditions:
    - {type: Ready, status: "False", reason: Running, message: Job core-x7k2p-backup runs, lastTransitionTime: "2026-12-21T11:19:00Z"}
    - {type: Progressing, status: "True", reason: Running, message: Job core-x7k2p-backup runs, lastTransitionTime: "2026-12-21T11:19:00Z"}
    transfer: {stage: Snapshot, doneBytes: 40000000, totalBytes: 120000000, summary: "Snapshot: 40 MB of 120 MB", startedAt: "2026-12-21T11:19:05Z", updatedAt: "2026-12-21T11:19:55Z"}
