# A cluster that lost quorum, and a change of its spec that the operator has not seen.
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
    replicas: 3
  status:
    observedGeneration: 4
    replicas: 3
    readyReplicas: 0
    ready: 0/3
    summary: QuorumLost
    version: 3.7.0
    lastBackupTime: "2026-12-20T03:00:04Z"
    conditions:
    - {type: Ready, status: "False", reason: QuorumLost, message: "no quorum: core-1 and core-2 cannot be reached (connection refused); no member and no volume is removed while this lasts (since 2026-12-21T11:00:00Z)", observedGeneration: 4, lastTransitionTime: "2026-12-21T11:00:00Z"}
    - {type: Available, status: "False", reason: QuorumLost, message: "no linearizable read is answered: connection refused (since 2026-12-21T11:00:00Z)", observedGeneration: 4, lastTransitionTime: "2026-12-21T11:00:00Z"}
    - {type: Progressing, status: "False", reason: Settled, message: nothing is being changed, observedGeneration: 4, lastTransitionTime: "2026-12-18T12:00:00Z"}
    - {type: Degraded, status: "True", reason: QuorumLost, message: "no quorum: core-1 and core-2 cannot be reached (connection refused); no member and no volume is removed while this lasts (since 2026-12-21T11:00:00Z)", observedGeneration: 4, lastTransitionTime: "2026-12-21T11:00:00Z"}
    members:
    - {name: core-0, id: 8e9e05c52164694d, role: Unknown, learner: false, healthy: "False", version: 3.7.0}
    - {name: core-1, id: 91bc3c398fb3c146, role: Unknown, learner: false, healthy: Unknown, version: 3.7.0}
    - {name: core-2, id: fd422379fda50e48, role: Unknown, learner: false, healthy: Unknown, version: 3.7.0}
# Its status is about a former spec.
- apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata: {name: core, namespace: db, generation: 2}
  status: {observedGeneration: 1, disruptionsAllowed: 1, currentHealthy: 3, desiredHealthy: 2, expectedPods: 3}
