# A backup of the cluster of cluster.yaml, on a volume.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}
---
apiVersion: quorate.dev/v1alpha1
kind: QuorateBackup
metadata:
  name: first
spec:
  cluster: ledger
  target:
    volume: {claimName: backups, path: ledger}
