# Keys from the conventions of other charts, and misspelled ones.
nameOverride: ledger
ingress:
  enabled: false
cluster:
  origin: ledger.example/books
  replicas: 5
  storage:
    size: 20Gi
    class: fast
  access:
    principals:
      - name: app
        comment: the shop
        grants: [{role: writer, ledger: default}]
operator:
  pullPolicy: Always
  resources:
    limit: {memory: 128Mi}
