# A cluster that shrinks by its leader and by a member that cannot be reached.
apiVersion: v1
kind: List
items:
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdCluster
  metadata: {name: core, namespace: db, generation: 2}
  spec: {replicas: 3}
  status:
    observedGeneration: 2
    operation: {type: ScaleDown, startedAt: "2026-12-21T11:18:00Z", progress: {done: 0, total: 2, percent: 0, since: "2026-12-21T11:19:00Z"}}
    waiting: {reason: ScalingDown, message: "remove member core-3", since: "2026-12-21T11:19:18Z"}
    members:
    - {name: core-0, id: a0, role: Follower, learner: false, healthy: "True"}
    - {name: core-1, id: a1, role: Follower, learner: false, healthy: "True"}
    - {name: core-2, id: a2, role: Follower, learner: false, healthy: "True"}
    - {name: core-3, id: a3, role: Unknown, learner: false, healthy: "Unknown"}
    - {name: core-4, id: a4, role: Leader, learner: false, healthy: "True"}
