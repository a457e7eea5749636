# An unknown key, a wrong type, and a field of cluster that the mode does not use are errors.

# What runs the nodes:
#   operator     a QuorateCluster with the name of the release (docs/kubernetes.md)
#   statefulset  a StatefulSet, with Secrets that you make first (docs/kubernetes.md)
#   none         no nodes: only the operator is installed
mode: operator

# With the operator: any field of `kubectl explain quoratecluster.spec`. A StatefulSet takes those below, and ignores origin.
cluster:
  # Required: a domain of yours and a path, such as ledger.example/prod. It can never be changed.
  origin: ""
  image: registry.example/quorate
  # The image's tag, in quotes. Default: the chart's version.
  version: ""
  imagePullSecrets: []
  members: 3
  # New clusters are hardened and require signed writes. This takes the permanent upgrade step for a cluster of release 0.3.0 or
  # earlier (docs/operations/upgrade.md). It needs the operator. For a StatefulSet, run `quorate hardening enable`.
  # signedWrites: true
  storage:
    size: 10Gi
    # storageClassName: fast
  resources:
    requests:
      cpu: 500m
      memory: 1Gi
  # networkPolicy: true
  # placement:
  #   spreadOver: [kubernetes.io/hostname, topology.kubernetes.io/zone]
  #   neverShare: []
  #   nodeSelector: {}       # this and tolerations also apply to the gateway
  #   tolerations: []
  # Settings for the Pods of the nodes and of the gateway.
  # pods:
  #   labels: {}
  #   annotations: {}
  #   priorityClassName: ""
  #   serviceAccountName: ""   # an existing account
  #   env: []
  #   volumes: []
  #   volumeMounts: []
  #   # Replaces all three defaults, so {} leaves them to the platform. That is the default on OpenShift.
  #   securityContext: {runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}

# The HTTP gateway (docs/gateway.md), as the Service RELEASE-gateway on port 7480. In the mode statefulset, first create its
# ConfigMap (docs/kubernetes.md).
gateway:
  enabled: false
  replicas: 2
  # The interfaces. At least one is required.
  api: true
  console: false
  # sigstore:
  #   secretName: sigstore   # contains log.key
  #   principal: log         # its API key is api-key in the Secret RELEASE-key-PRINCIPAL
  # Set one of these: a Secret with tls.crt and tls.key, or plain HTTP behind an ingress that terminates TLS.
  # tlsSecretName: gateway-tls
  insecureHttp: false
  # Additional options of `quorate gateway`, such as --host=ledger.example.
  args: []
  resources:
    requests:
      cpu: 100m
      memory: 128Mi

operator:
  # Turn it off where an operator manages this namespace already.
  install: true
  # false: it manages the namespace of the release, and has no permission elsewhere.
  allNamespaces: false
  image: registry.example/quorate-operator
  # The image's tag, in quotes. Default: the chart's version.
  version: ""
  imagePullSecrets: []
  # One works, and the other takes over when its machine fails.
  replicas: 2
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
  nodeSelector: {}
  tolerations: []
  # The same fields as cluster.pods. With serviceAccountName, the chart grants the permissions to that account and creates none.
  pods: {}

# Admission control (docs/admission.md). A namespace selects a gate with the label quorate.dev/gate=NAME. Enable it in one release
# for each Kubernetes cluster.
admission:
  enabled: false
  replicas: 2
  # The text of each gate policy (docs/gates.md), by name.
  gates: {}
  # A Secret whose api-key has the role reader on the gates' ledgers. The operator writes RELEASE-key-PRINCIPAL.
  apiKeySecretName: ""
  # For a ledger that is not part of this release: its nodes, and a ConfigMap with authority.crt and policy.
  endpoints: []
  clientConfigMapName: ""
  # Namespaces that are never gated, besides kube-system, the release's own, and those in the endpoints.
  exemptNamespaces: []
  # The pull secrets that the webhook may read, by namespace, such as {shop: [registry]}. The namespaces must exist.
  # By default, it may read none.
  pullSecrets: null
  # Namespaces in which it may read every Secret.
  pullSecretNamespaces: []
  # By default, the API server authenticates with tokens in the webhooks' paths. If you can configure it to send a bearer token
  # (docs/admission.md), do that first, and name a Secret whose key "token" has that token.
  tokenSecretName: ""
  # A Secret whose key "token" opens the listing of running Pods. By default, the chart generates RELEASE-admission-listing-token.
  listingTokenSecretName: ""
  # By default, the chart generates a certificate that is valid for ten years. To bring your own, name a Secret with tls.crt and
  # tls.key for RELEASE-admission.NAMESPACE.svc, and give its authority as PEM or have it injected through an annotation.
  tlsSecretName: ""
  caBundle: ""
  webhookAnnotations: {}
  # For example, a registry's CA certificate below /etc/docker/certs.d, or HTTPS_PROXY.
  args: []
  env: []
  volumes: []
  volumeMounts: []
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
  nodeSelector: {}
  tolerations: []
  # The same fields as cluster.pods. With serviceAccountName, the chart grants the permissions to that account and creates none.
  pods: {}

# Captures PostgreSQL tables (docs/tables.md). In the mode statefulset, first create the same ConfigMap as for the gateway. The Pod is
# not ready until the baseline is recorded, which can take longer than `helm --wait` allows. While it does not run, the database keeps
# its write-ahead log (docs/operations/monitoring.md).
capture:
  enabled: false
  # Such as postgresql://capture@db.example/shop, without the password.
  url: ""
  # A Secret whose key "password" has the password of the database role.
  passwordSecretName: ""
  ledger: default
  # A Secret whose api-key has the roles writer and reader on that ledger. The operator writes RELEASE-key-PRINCIPAL.
  apiKeySecretName: ""
  # Names as in SQL, such as accounts, sales.orders or '"Orders"'.
  tables: []
  # Further tables, in which every update, deletion and truncation is a finding.
  appendOnly: []
  # Columns that stay out of the ledger, such as users.password_hash.
  exclude: []
  # Runs ALTER TABLE … REPLICA IDENTITY FULL where it is needed, instead of logging the statement.
  alterTables: false
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
  nodeSelector: {}
  tolerations: []
  # The same fields as cluster.pods. If the database has a private CA, mount its certificate and set PGSSLROOTCERT here.
  pods: {}

# Resources for the Prometheus Operator (docs/operations/monitoring.md).
monitoring:
  # The labels by which your Prometheus selects them, such as release: kube-prometheus-stack.
  labels: {}
  # Scrapes this release's Pods, and the members of every cluster that its operator manages.
  podMonitor:
    enabled: false
    interval: 15s
    # How Prometheus verifies a certificate that you bring, as in a PodMonitor: its ca, or the serverName of a public one. A gateway
    # with a tlsSecretName needs it, and so does a webhook with a tlsSecretName but no caBundle.
    tlsConfig: {}
  # The alerts cover every cluster that Prometheus scrapes, so enable them in only one release.
  prometheusRule:
    enabled: false
    # Suits daily backups.
    backupMaxAgeHours: 26
    # Where you serve the directory docs/, for the alerts' runbook_url.
    manualUrl: ""
