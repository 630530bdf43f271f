apiVersion: v2
name: kvnode-cluster
description: One cluster of kvnode, a drop-in for etcd, with its backups and users. It needs the chart kvnode-operator.
type: application
version: 0.1.0
kubeVersion: ">=1.33.0-0"
keywords: [etcd, kvnode, database]
home: https://github.com/kvnode/kvnode
icon: https://raw.githubusercontent.com/kvnode/kvnode/main/operator/docs/pictures/icon.svg
sources: [https://github.com/kvnode/kvnode]
annotations:
  artifacthub.io/license: Apache-2.0
  artifacthub.io/category: database
