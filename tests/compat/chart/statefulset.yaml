# Written for the operator, and then switched to a StatefulSet.
mode: statefulset
cluster:
  origin: ledger.example/books
  version: 1.5
  members: 5
  ledgers: [orders]
  backup:
    schedule: "@daily"
    target: {volume: {claimName: backups, path: books}}
  placement:
    nodeSelector: {ledger: true}
  storage:
    size: 20Gi
    storageClassName: 1
operator:
  version: 20260131
  imagePullSecrets: [registry]
