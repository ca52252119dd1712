# One file, on a disk that one machine has: SQLite does not work on NFS and the like.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: trainjob-history
  namespace: trainjob-system
  labels:
    app.kubernetes.io/name: trainjob-history
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      # Twice --keep-size: a backup is made beside the archive.
      storage: 4Gi
