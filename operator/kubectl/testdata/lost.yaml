# A cluster that lost its quorum while it grew, and a recovery from the member with the older log.
apiVersion: v1
kind: List
items:
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdCluster
  metadata: {name: core, namespace: db, generation: 2}
  spec: {replicas: 7}
  status:
    observedGeneration: 2
    operation: {type: ScaleUp, startedAt: "2026-12-21T11:18:00Z", progress: {done: 9, total: 13, percent: 69, since: "2026-12-21T11:19:00Z"}}
    waiting: {reason: QuorumLost, message: "no quorum: core-2, core-3 and core-4 cannot be reached", since: "2026-12-21T11:19:18Z"}
    members:
    - {name: core-0, id: a0, role: Unknown, learner: false, healthy: "False"}
    - {name: core-1, id: a1, role: Unknown, learner: false, healthy: "False"}
    - {name: core-2, id: a2, role: Unknown, learner: false, healthy: "Unknown"}
    - {name: core-3, id: a3, role: Unknown, learner: false, healthy: "Unknown"}
    - {name: core-4, id: a4, role: Unknown, learner: false, healthy: "Unknown"}
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdOperation
  metadata: {name: core-recoverquorum-x7k2p, namespace: db}
  spec: {clusterRef: {name: core}, type: RecoverQuorum, survivor: core-1}
  status:
    phase: Pending
    evidence:
      members:
      - {name: core-0, id: a0, clusterId: cdf818194e3a8c32, term: 7, logIndex: 2051, committedIndex: 2049, appliedIndex: 2049, revision: 1902, hash: 1084519789}
      - {name: core-1, id: a1, clusterId: cdf818194e3a8c32, term: 7, logIndex: 2049, committedIndex: 2049, appliedIndex: 2049, revision: 1902, hash: 1084519789}
      unreadable: [core-2, core-3, core-4]
      survivor: core-1
      lost: ["core-0 has a newer log than core-1, with writes that may have been acknowledged"]
      token: 5f1c0e7ab3
