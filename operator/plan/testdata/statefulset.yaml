apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    kvnode.io/storage-class: ""
    kvnode.io/template: "{\"asked\":\"f624d274146d3fa2\",\"hash\":\"4ae3f5ee566dc704\",\"template\":{\"metadata\":{\"labels\":{\"app.kubernetes.io/component\":\"member\",\"app.kubernetes.io/instance\":\"core\",\"app.kubernetes.io/managed-by\":\"kvnode-operator\",\"app.kubernetes.io/name\":\"kvnode\",\"app.kubernetes.io/part-of\":\"kvnode\",\"kvnode.io/cluster\":\"core\"}},\"spec\":{\"affinity\":{\"podAntiAffinity\":{\"preferredDuringSchedulingIgnoredDuringExecution\":[{\"podAffinityTerm\":{\"labelSelector\":{\"matchLabels\":{\"app.kubernetes.io/component\":\"member\",\"app.kubernetes.io/name\":\"kvnode\",\"kvnode.io/cluster\":\"core\"}},\"topologyKey\":\"kubernetes.io/hostname\"},\"weight\":100}]}},\"automountServiceAccountToken\":false,\"containers\":[{\"args\":[\"--name=$(POD_NAME)\",\"--data-dir=/var/lib/kvnode/data\",\"--listen-client-urls=https://0.0.0.0:2379\",\"--advertise-client-urls=https://$(POD_NAME).core-peers.$(POD_NAMESPACE).svc:2379\",\"--listen-peer-urls=https://0.0.0.0:2380\",\"--initial-advertise-peer-urls=https://$(POD_NAME).core-peers.$(POD_NAMESPACE).svc:2380\",\"--listen-metrics-urls=http://0.0.0.0:2381\",\"--initial-cluster-token=3f1c7a52-0000-4000-8000-000000000001\",\"--client-cert-auth\",\"--trusted-ca-file=/etc/kvnode/tls/server/ca.crt\",\"--cert-file=/etc/kvnode/tls/server/tls.crt\",\"--key-file=/etc/kvnode/tls/server/tls.key\",\"--peer-client-cert-auth\",\"--peer-trusted-ca-file=/etc/kvnode/tls/peer/ca.crt\",\"--peer-cert-file=/etc/kvnode/tls/peer/tls.crt\",\"--peer-key-file=/etc/kvnode/tls/peer/tls.key\",\"--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true\",\"--corrupt-check-time=1h\",\"--ticket-file=/etc/kvnode/pod/ticket\",\"--ticket-siblings=http://core-0.core-peers.db.svc.cluster.local:2381,http://core-1.core-peers.db.svc.cluster.local:2381,http://core-2.core-peers.db.svc.cluster.local:2381,http://core-3.core-peers.db.svc.cluster.local:2381,http://core-4.core-peers.db.svc.cluster.local:2381,http://core-5.core-peers.db.svc.cluster.local:2381,http://core-6.core-peers.db.svc.cluster.local:2381,http://core-7.core-peers.db.svc.cluster.local:2381\",\"--peer-cert-allowed-hostname=core-0.core-peers.db.svc\"],\"env\":[{\"name\":\"POD_NAME\",\"valueFrom\":{\"fieldRef\":{\"apiVersion\":\"v1\",\"fieldPath\":\"metadata.name\"}}},{\"name\":\"POD_NAMESPACE\",\"valueFrom\":{\"fieldRef\":{\"apiVersion\":\"v1\",\"fieldPath\":\"metadata.namespace\"}}}],\"image\":\"kvnode:test\",\"livenessProbe\":{\"failureThreshold\":6,\"httpGet\":{\"path\":\"/livez\",\"port\":2381,\"scheme\":\"HTTP\"},\"periodSeconds\":10,\"timeoutSeconds\":5},\"name\":\"kvnode\",\"ports\":[{\"containerPort\":2379,\"name\":\"client\",\"protocol\":\"TCP\"},{\"containerPort\":2380,\"name\":\"peer\",\"protocol\":\"TCP\"},{\"containerPort\":2381,\"name\":\"metrics\",\"protocol\":\"TCP\"}],\"readinessProbe\":{\"failureThreshold\":3,\"httpGet\":{\"path\":\"/readyz\",\"port\":2381,\"scheme\":\"HTTP\"},\"periodSeconds\":2,\"timeoutSeconds\":5},\"resources\":{\"requests\":{\"cpu\":\"100m\",\"memory\":\"256Mi\"}},\"securityContext\":{\"allowPrivilegeEscalation\":false,\"capabilities\":{\"drop\":[\"ALL\"]},\"readOnlyRootFilesystem\":true},\"startupProbe\":{\"failureThreshold\":150,\"httpGet\":{\"path\":\"/livez\",\"port\":2381,\"scheme\":\"HTTP\"},\"periodSeconds\":2,\"timeoutSeconds\":5},\"terminationMessagePolicy\":\"FallbackToLogsOnError\",\"volumeMounts\":[{\"mountPath\":\"/var/lib/kvnode\",\"name\":\"data\"},{\"mountPath\":\"/etc/kvnode/pod\",\"name\":\"pod\",\"readOnly\":true},{\"mountPath\":\"/etc/kvnode/tls/server\",\"name\":\"server-tls\",\"readOnly\":true},{\"mountPath\":\"/etc/kvnode/tls/peer\",\"name\":\"peer-tls\",\"readOnly\":true}]}],\"enableServiceLinks\":false,\"securityContext\":{\"fsGroup\":65532,\"fsGroupChangePolicy\":\"OnRootMismatch\",\"runAsGroup\":65532,\"runAsNonRoot\":true,\"runAsUser\":65532,\"seccompProfile\":{\"type\":\"RuntimeDefault\"}},\"terminationGracePeriodSeconds\":60,\"topologySpreadConstraints\":[{\"labelSelector\":{\"matchLabels\":{\"app.kubernetes.io/component\":\"member\",\"app.kubernetes.io/name\":\"kvnode\",\"kvnode.io/cluster\":\"core\"}},\"maxSkew\":1,\"topologyKey\":\"topology.kubernetes.io/zone\",\"whenUnsatisfiable\":\"ScheduleAnyway\"}],\"volumes\":[{\"downwardAPI\":{\"defaultMode\":292,\"items\":[{\"fieldRef\":{\"apiVersion\":\"v1\",\"fieldPath\":\"metadata.annotations['kvnode.io/ticket']\"},\"path\":\"ticket\"},{\"fieldRef\":{\"apiVersion\":\"v1\",\"fieldPath\":\"metadata.annotations['kvnode.io/members']\"},\"path\":\"members\"}]},\"name\":\"pod\"},{\"name\":\"server-tls\",\"secret\":{\"defaultMode\":288,\"secretName\":\"core-server-tls\"}},{\"name\":\"peer-tls\",\"secret\":{\"defaultMode\":288,\"secretName\":\"core-peer-tls\"}}]}}}"
  labels:
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: core
    app.kubernetes.io/managed-by: kvnode-operator
    app.kubernetes.io/name: kvnode
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: test
    kvnode.io/cluster: core
  name: core
  namespace: db
  ownerReferences:
  - apiVersion: kvnode.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: EtcdCluster
    name: core
    uid: 3f1c7a52-0000-4000-8000-000000000001
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: member
      app.kubernetes.io/name: kvnode
      kvnode.io/cluster: core
  serviceName: core-peers
  template:
    metadata:
      annotations:
        kvnode.io/members: "1"
        kvnode.io/template-hash: 4ae3f5ee566dc704
      labels:
        app.kubernetes.io/component: member
        app.kubernetes.io/instance: core
        app.kubernetes.io/managed-by: kvnode-operator
        app.kubernetes.io/name: kvnode
        app.kubernetes.io/part-of: kvnode
        kvnode.io/cluster: core
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: member
                  app.kubernetes.io/name: kvnode
                  kvnode.io/cluster: core
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - --name=$(POD_NAME)
        - --data-dir=/var/lib/kvnode/data
        - --listen-client-urls=https://0.0.0.0:2379
        - --advertise-client-urls=https://$(POD_NAME).core-peers.$(POD_NAMESPACE).svc:2379
        - --listen-peer-urls=https://0.0.0.0:2380
        - >-
          --initial-advertise-peer-urls=https://$(POD_NAME).core-peers.$(POD_NAMESPACE).svc:2380
        - --listen-metrics-urls=http://0.0.0.0:2381
        - --initial-cluster-token=3f1c7a52-0000-4000-8000-000000000001
        - --client-cert-auth
        - --trusted-ca-file=/etc/kvnode/tls/server/ca.crt
        - --cert-file=/etc/kvnode/tls/server/tls.crt
        - --key-file=/etc/kvnode/tls/server/tls.key
        - --peer-client-cert-auth
        - --peer-trusted-ca-file=/etc/kvnode/tls/peer/ca.crt
        - --peer-cert-file=/etc/kvnode/tls/peer/tls.crt
        - --peer-key-file=/etc/kvnode/tls/peer/tls.key
        - --feature-gates=InitialCorruptCheck=true,CompactHashCheck=true
        - --corrupt-check-time=1h
        - --ticket-file=/etc/kvnode/pod/ticket
        - >-
          --ticket-siblings=http://core-0.core-peers.db.svc.cluster.local:2381,http://core-1.core-peers.db.svc.cluster.local:2381,http://core-2.core-peers.db.svc.cluster.local:2381,http://core-3.core-peers.db.svc.cluster.local:2381,http://core-4.core-peers.db.svc.cluster.local:2381,http://core-5.core-peers.db.svc.cluster.local:2381,http://core-6.core-peers.db.svc.cluster.local:2381,http://core-7.core-peers.db.svc.cluster.local:2381
        - --peer-cert-allowed-hostname=core-0.core-peers.db.svc
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
        image: kvnode:test
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: 2381
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        name: kvnode
        ports:
        - containerPort: 2379
          name: client
          protocol: TCP
        - containerPort: 2380
          name: peer
          protocol: TCP
        - containerPort: 2381
          name: metrics
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: 2381
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 5
        resources:
          requests:
            cpu: 100m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 150
          httpGet:
            path: /livez
            port: 2381
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 5
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /var/lib/kvnode
          name: data
        - mountPath: /etc/kvnode/pod
          name: pod
          readOnly: true
        - mountPath: /etc/kvnode/tls/server
          name: server-tls
          readOnly: true
        - mountPath: /etc/kvnode/tls/peer
          name: peer-tls
          readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: member
            app.kubernetes.io/name: kvnode
            kvnode.io/cluster: core
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - downwardAPI:
          defaultMode: 292
          items:
          - fieldRef:
              apiVersion: v1
              fieldPath: metadata.annotations['kvnode.io/ticket']
            path: ticket
          - fieldRef:
              apiVersion: v1
              fieldPath: metadata.annotations['kvnode.io/members']
            path: members
        name: pod
      - name: server-tls
        secret:
          defaultMode: 288
          secretName: core-server-tls
      - name: peer-tls
        secret:
          defaultMode: 288
          secretName: core-peer-tls
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        app.kubernetes.io/component: member
        app.kubernetes.io/managed-by: kvnode-operator
        app.kubernetes.io/name: kvnode
        app.kubernetes.io/part-of: kvnode
        kvnode.io/cluster: core
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 8Gi
      volumeMode: Filesystem
