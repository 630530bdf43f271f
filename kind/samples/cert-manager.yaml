# cert-manager makes the certificates, by the Issuer `core` of this namespace. Let that issuer sign for this cluster alone.
apiVersion: kvnode.io/v1alpha1
kind: EtcdCluster
metadata:
  name: core
spec:
  replicas: 3
  storage:
    size: 1Gi
  tls:
    issuerRef:
      name: core
