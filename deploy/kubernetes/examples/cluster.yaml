# Three members, and a key for one program. Every field: kubectl explain quoratecluster.spec
apiVersion: quorate.dev/v1alpha1
kind: QuorateCluster
metadata:
  name: ledger
spec:
  origin: ledger.example/prod
  image: registry.example/quorate
  version: 0.4.0
  storage:
    size: 10Gi
  resources:
    requests: {cpu: 500m, memory: 1Gi}
  access:
    principals:
      - name: app
        grants:
          - {role: notary, ledger: "*"}
