cluster:
  origin: ledger.example/books
  version: 2
operator:
  # YAML reads this as 1.1, so that is the tag that the release runs.
  version: 1.10
