# Shared with other charts, whose keys have the names of this chart's later sections.
mode: statefulset
gateway:
  enabled: true
  className: istio
admission:
  enabled: true
monitoring: true
cluster:
  pods: 3
