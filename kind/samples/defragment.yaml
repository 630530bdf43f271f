# Has each member of `core` write its data file anew, once.
apiVersion: kvnode.io/v1alpha1
kind: EtcdOperation
metadata:
  name: defragment
spec:
  clusterRef:
    name: core
  type: Defragment
