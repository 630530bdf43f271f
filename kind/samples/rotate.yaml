# Issues the certificates of `core` anew, once. Its authorities stay.
apiVersion: kvnode.io/v1alpha1
kind: EtcdOperation
metadata:
  name: rotate
spec:
  clusterRef:
    name: core
  type: RotateCertificates
