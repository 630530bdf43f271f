# One backup of `core` in Azure Blob Storage. azure-credentials holds AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY.
apiVersion: kvnode.io/v1alpha1
kind: EtcdBackup
metadata:
  name: core-azure
spec:
  clusterRef:
    name: core
  store:
    azure:
      container: backups
      credentialsSecretRef:
        name: azure-credentials
