# Nothing reads cluster in this mode.
mode: none
cluster:
  members: three
  storage: 10Gi
  size: small
gateway:
  enabled: true
operator:
  allNamespaces: true
