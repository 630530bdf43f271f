apiVersion: v2
name: kvnode-operator
description: Runs kvnode clusters, a drop-in for etcd, on Kubernetes
type: application
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.33.0-0"
keywords: [etcd, kvnode, operator, database]
home: https://github.com/kvnode/kvnode
icon: https://raw.githubusercontent.com/kvnode/kvnode/main/operator/docs/pictures/icon.svg
sources: [https://github.com/kvnode/kvnode]
maintainers:
  - name: kvnode
    url: https://github.com/kvnode/kvnode
annotations:
  artifacthub.io/license: Apache-2.0
  artifacthub.io/category: database
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: deep insights
  artifacthub.io/changes: |
    - kind: added
      description: The first version
      links:
        - { name: Changelog, url: "https://github.com/kvnode/kvnode/blob/main/CHANGELOG.md" }
  artifacthub.io/images: |
    - { name: operator, image: "ghcr.io/kvnode/operator:0.1.0" }
    - { name: kvnode, image: "ghcr.io/kvnode/kvnode:0.1.0" }
  artifacthub.io/crds: |
    - kind: EtcdCluster
      version: v1alpha1
      name: etcdclusters.kvnode.io
      displayName: Cluster
      description: Members that speak etcd's v3 API, with their volumes, certificates and Services
    - kind: EtcdBackup
      version: v1alpha1
      name: etcdbackups.kvnode.io
      displayName: Backup
      description: One snapshot of a cluster, taken once, verified, and kept in a store
    - kind: EtcdBackupSchedule
      version: v1alpha1
      name: etcdbackupschedules.kvnode.io
      displayName: Schedule of backups
      description: Backups of a cluster by the clock, and how many of them to keep
    - kind: EtcdOperation
      version: v1alpha1
      name: etcdoperations.kvnode.io
      displayName: Operation
      description: One-shot work on a cluster, with a record of how it went
    - kind: EtcdUser
      version: v1alpha1
      name: etcdusers.kvnode.io
      displayName: User
      description: What a program may do with which keys, and the Secret with which it connects
  artifacthub.io/crdsExamples: |
    - apiVersion: kvnode.io/v1alpha1
      kind: EtcdCluster
      metadata: { name: core }
      spec: { replicas: 3, storage: { size: 8Gi } }
