apiVersion: batch/v1
kind: Job
metadata:
  annotations:
    kvnode.io/template-hash: 4a35df563a957780
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/instance: core
    app.kubernetes.io/managed-by: kvnode-operator
    app.kubernetes.io/name: kvnode
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: test
    kvnode.io/backup: nightly
    kvnode.io/cluster: core
  name: nightly-backup
  namespace: db
  ownerReferences:
  - apiVersion: kvnode.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: EtcdBackup
    name: nightly
    uid: 0a1b2c3d-0000
spec:
  activeDeadlineSeconds: 3600
  backoffLimit: 2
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
        - backup
        - >-
          --endpoints=https://core-0.core-peers.db.svc:2379,https://core-1.core-peers.db.svc:2379,https://core-2.core-peers.db.svc:2379
        - --ca-file=/etc/kvnode/tls/operator/ca.crt
        - --cert-file=/etc/kvnode/tls/operator/tls.crt
        - --key-file=/etc/kvnode/tls/operator/tls.key
        - --scratch-dir=/scratch
        - --compression=none
        - --cluster-uid=3f1c7a52-0000-4000-8000-000000000001
        - --progress-port=2382
        - --cluster-id=f6d4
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
        volumeMounts:
        - mountPath: /etc/kvnode/tls/operator
          name: operator-tls
          readOnly: true
        - mountPath: /scratch
          name: scratch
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
      volumes:
      - name: operator-tls
        secret:
          defaultMode: 288
          secretName: core-operator-tls
      - emptyDir:
          sizeLimit: "8657043456"
        name: scratch
