# A new cluster that continues the history in the backup of backup.yaml. The old cluster must be gone for good.
apiVersion: quorate.dev/v1alpha1
kind: QuorateCluster
metadata:
  name: restored
spec:
  origin: ledger.example/prod
  image: registry.example/quorate
  version: 0.4.0
  storage:
    size: 10Gi
  restore:
    from:
      volume: {claimName: backups, path: ledger}
    policyConfigMap: ledger-identity
  access:
    principals:
      - name: app
        grants:
          - {role: notary, ledger: "*"}
