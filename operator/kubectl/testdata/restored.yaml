# A cluster whose first volume is being filled from a backup.
apiVersion: v1
kind: List
items:
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdCluster
  metadata: {name: core, namespace: db, generation: 2}
  spec: {replicas: 3}
  status:
    observedGeneration: 2
    operation: {type: Restore, startedAt: "2026-12-21T11:18:00Z", progress: {done: 0, total: 5, percent: 0, since: "2026-12-21T11:19:00Z"}}
    waiting: {reason: Restoring, message: "waiting for Job core-restore", since: "2026-12-21T11:19:18Z"}
