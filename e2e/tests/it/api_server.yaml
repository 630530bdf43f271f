# An API server of Kubernetes with the user that it is in the cluster `core`. The test puts the image in.
apiVersion: kvnode.io/v1alpha1
kind: EtcdUser
metadata: { name: guest }
spec:
  clusterRef: { name: core }
  layout: Kubeadm
  permissions:
    - { access: ReadWrite, prefix: /registry/ }
    - { access: ReadWrite, key: compact_rev_key }
---
apiVersion: v1
kind: Pod
metadata: { name: guest }
spec:
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 0
  containers:
    - name: kube-apiserver
      image: IMAGE
      imagePullPolicy: IfNotPresent
      command:
        - kube-apiserver
        - --etcd-servers=$(ENDPOINTS)
        - --etcd-cafile=/pki/etcd/tls.crt
        - --etcd-certfile=/pki/etcd-client/tls.crt
        - --etcd-keyfile=/pki/etcd-client/tls.key
        - --advertise-address=$(POD_IP)
        - --service-cluster-ip-range=10.0.0.0/24
        # One certificate of the test serves for all else.
        - --tls-cert-file=/pki/own/tls.crt
        - --tls-private-key-file=/pki/own/tls.key
        - --client-ca-file=/pki/own/ca.crt
        - --service-account-key-file=/pki/own/tls.crt
        - --service-account-signing-key-file=/pki/own/tls.key
        - --service-account-issuer=https://guest.invalid
        - --authorization-mode=AlwaysAllow
      env:
        - name: ENDPOINTS
          valueFrom: { secretKeyRef: { name: guest-apiserver-etcd-client, key: endpoints } }
        - name: POD_IP
          valueFrom: { fieldRef: { fieldPath: status.podIP } }
      resources:
        requests: { cpu: 250m, memory: 256Mi }
      volumeMounts:
        - { name: etcd, mountPath: /pki/etcd, readOnly: true }
        - { name: etcd-client, mountPath: /pki/etcd-client, readOnly: true }
        - { name: own, mountPath: /pki/own, readOnly: true }
  volumes:
    - { name: etcd, secret: { secretName: guest-etcd } }
    - { name: etcd-client, secret: { secretName: guest-apiserver-etcd-client } }
    - { name: own, secret: { secretName: guest-own } }
