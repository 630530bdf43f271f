# One backup of `core` in Google Cloud Storage. gcs-credentials holds serviceAccount.json.
apiVersion: kvnode.io/v1alpha1
kind: EtcdBackup
metadata:
  name: core-gcs
spec:
  clusterRef:
    name: core
  store:
    gcs:
      bucket: backups
      credentialsSecretRef:
        name: gcs-credentials
