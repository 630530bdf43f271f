apiVersion: batch/v1
kind: Job
metadata:
  annotations:
    kvnode.io/template-hash: 71ca5edee141b2a2
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/instance: core
    app.kubernetes.io/managed-by: kvnode-operator
    app.kubernetes.io/name: kvnode
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: test
    kvnode.io/backup: nightly
    kvnode.io/cluster: core
  name: nightly-delete
  namespace: db
  ownerReferences:
  - apiVersion: kvnode.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: EtcdBackup
    name: nightly
    uid: 0a1b2c3d-0000
spec:
  activeDeadlineSeconds: 600
  backoffLimit: 5
  podReplacementPolicy: Failed
  template:
    metadata:
      labels:
        app.kubernetes.io/component: backup
        app.kubernetes.io/instance: core
        app.kubernetes.io/managed-by: kvnode-operator
        app.kubernetes.io/name: kvnode
        app.kubernetes.io/part-of: kvnode
        kvnode.io/backup: nightly
        kvnode.io/cluster: core
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - delete-backup
        - >-
          --store={"s3":{"bucket":"backups","region":"us-east-1","endpoint":"https://s3.storage.svc:9000","forcePathStyle":true}}
        - --object=db/core/nightly.db
        image: operator:test
        name: operator
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 50m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts: []
      enableServiceLinks: false
      restartPolicy: Never
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      volumes: []
