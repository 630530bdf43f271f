# A cluster with authentication, a user for one program, and a backup every night.
cluster:
  replicas: 3
  storage:
    size: 1Gi
  auth: {}
users:
  orders:
    permissions:
      - access: ReadWrite
        prefix: /orders/
schedules:
  nightly:
    schedule: "0 3 * * *"
    store:
      s3:
        bucket: backups
        endpoint: http://s3:7070
        insecure: true
        credentialsSecretRef:
          name: s3-credentials
    retention:
      keepLast: 7
