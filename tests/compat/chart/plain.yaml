# Nothing here deserves a warning.
cluster:
  origin: ledger.example/books
  version: "1.10"
  members: 5
  ledgers: [orders]
operator:
  version: "1.10"
  replicas: "1"
