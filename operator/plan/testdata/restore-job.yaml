apiVersion: batch/v1
kind: Job
metadata:
  annotations:
    kvnode.io/template-hash: 41b5409e1917b829
  labels:
    app.kubernetes.io/component: restore
    app.kubernetes.io/instance: core
    app.kubernetes.io/managed-by: kvnode-operator
    app.kubernetes.io/name: kvnode
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: test
    kvnode.io/cluster: core
  name: core-restore
  namespace: db
  ownerReferences:
  - apiVersion: kvnode.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: EtcdCluster
    name: core
    uid: 3f1c7a52-0000-4000-8000-000000000001
spec:
  activeDeadlineSeconds: 14400
  backoffLimit: 2
  podReplacementPolicy: Failed
  template:
    metadata:
      labels:
        app.kubernetes.io/component: restore
        app.kubernetes.io/instance: core
        app.kubernetes.io/managed-by: kvnode-operator
        app.kubernetes.io/name: kvnode
        app.kubernetes.io/part-of: kvnode
        kvnode.io/cluster: core
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - restore-backup
        - >-
          --store={"s3":{"bucket":"backups","region":"us-east-1","endpoint":"https://s3.storage.svc:9000","forcePathStyle":true}}
        - --object=db/core/nightly.db
        - --sha256=abababababababababababababababababababababababababababababababab
        - --size=4096
        - --scratch-dir=/scratch
        - --name=core-0
        - --peer-url=https://core-0.core-peers.db.svc:2380
        - --member-id=f6d4f16692681f39
        - --cluster-id=d5c94ed7c1a6bc19
        - --cluster-uid=3f1c7a52-0000-4000-8000-000000000001
        - --data-dir=/var/lib/kvnode/data
        - --max-bytes=8589934592
        - --progress-port=2382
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
        - mountPath: /scratch
          name: scratch
        - mountPath: /var/lib/kvnode
          name: data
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
      - emptyDir:
          sizeLimit: "17246978048"
        name: scratch
      - name: data
        persistentVolumeClaim:
          claimName: data-core-0
