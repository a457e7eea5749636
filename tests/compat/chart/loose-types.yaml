# As a script writes it, with variables that may be empty.
cluster:
  origin: 2026
  version: 0
operator:
  install: "false"
  replicas: ""
