# Values for a vCluster in the namespace db that keeps its data in the cluster `core` of that namespace.
controlPlane:
  backingStore:
    etcd:
      external:
        enabled: true
        endpoint: core-client.db.svc:2379
        tls:
          caFile: /etc/kvnode/ca.crt
          certFile: /etc/kvnode/tls.crt
          keyFile: /etc/kvnode/tls.key
  statefulSet:
    persistence:
      addVolumes:
      - { name: kvnode, secret: { secretName: core-client-tls } }
      addVolumeMounts:
      - { name: kvnode, mountPath: /etc/kvnode, readOnly: true }
