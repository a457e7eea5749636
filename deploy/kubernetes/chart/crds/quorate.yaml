# Written by `quorate-operator crds`. Change deploy/operator/src/api instead.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: quorateclusters.quorate.dev
spec:
  group: quorate.dev
  names:
    categories:
    - quorate
    kind: QuorateCluster
    plural: quorateclusters
    singular: quoratecluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.members
      name: Members
      type: integer
    - jsonPath: .status.healthyVoters
      name: Healthy
      type: integer
    - jsonPath: .status.leader
      name: Leader
      type: string
    - jsonPath: .spec.version
      name: Version
      type: string
    - jsonPath: .status.conditions[?(@.type=='RootsConsistent')].reason
      name: Roots
      type: string
    - jsonPath: .status.conditions[?(@.type=='Ready')].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          A Quorate cluster. Deleting it keeps its volumes and keys, and creating it
          again continues with them.
        properties:
          spec:
            description: What the cluster should be like.
            properties:
              access:
                default:
                  open: false
                  principals: []
                description: Who may do what. Names that were added with `quorate access` are left alone.
                properties:
                  open:
                    default: false
                    description: Lets everybody who reaches the client port read and write every ledger.
                    type: boolean
                  principals:
                    default: []
                    description: >-
                      People and programs. Each gets an API key in the Secret CLUSTER-key-NAME.
                      Delete that Secret to replace the key.
                    items:
                      properties:
                        grants:
                          description: What it may do.
                          items:
                            properties:
                              ledger:
                                description: The name of a ledger, the beginning of names and *, or * for all.
                                minLength: 1
                                nullable: true
                                pattern: ^[a-z0-9._-]{0,64}\*?$
                                type: string
                              prefix:
                                description: Only keys that begin with this.
                                nullable: true
                                type: string
                              role:
                                description: "`quorate access --help` explains the roles."
                                enum:
                                - verifier
                                - auditor
                                - reader
                                - writer
                                - builder
                                - notary
                                - eraser
                                - operator
                                - administrator
                                type: string
                            required:
                            - role
                            type: object
                            x-kubernetes-validations:
                            - message: the roles operator and administrator take no ledger, and all others need one
                              rule: has(self.ledger) != (self.role in ['operator', 'administrator'])
                            - message: only writers and erasers take a prefix
                              rule: "!has(self.prefix) || self.role in ['writer', 'eraser']"
                          maxItems: 64
                          minItems: 1
                          type: array
                        name:
                          description: The author of its transactions.
                          maxLength: 63
                          pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?$
                          type: string
                          x-kubernetes-validations:
                          - message: operator, anonymous and backup-job are reserved
                            rule: "!(self in ['operator', 'anonymous', 'backup-job'])"
                      required:
                      - grants
                      - name
                      type: object
                    maxItems: 256
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                type: object
              backup:
                description: >-
                  Backs the cluster up on a schedule, with a QuorateScheduledBackup of the same
                  name.
                nullable: true
                properties:
                  recipients:
                    description: >-
                      Public keys of age (age1…) to which the backup is encrypted. They cannot be
                      changed once the target holds a backup.
                    items:
                      maxLength: 4096
                      pattern: ^age1[a-z0-9]+$
                      type: string
                    maxItems: 16
                    type: array
                  schedule:
                    description: |-
                      As for a CronJob, in UTC, such as "0 * * * *". A run waits for the one before. With "continuous", a Deployment keeps
                      the backup a few seconds behind the cluster instead.
                    type: string
                  startDeadlineSeconds:
                    description: "A run that has had no running Pod for this long is deleted, so that it does not block later ones. Default: 600."
                    format: int32
                    minimum: 1.0
                    nullable: true
                    type: integer
                  suspend:
                    default: false
                    description: Starts no more runs.
                    type: boolean
                  target:
                    description: An empty place, or one with an earlier backup of this cluster.
                    properties:
                      s3:
                        description: In an S3-compatible object store.
                        nullable: true
                        properties:
                          secretName:
                            description: >-
                              Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_DEFAULT_REGION and,
                              if it is not Amazon's, AWS_ENDPOINT_URL.
                            type: string
                          url:
                            description: s3://BUCKET/PREFIX
                            pattern: ^s3://[^/]
                            type: string
                        required:
                        - secretName
                        - url
                        type: object
                      volume:
                        description: In a folder of a volume.
                        nullable: true
                        properties:
                          claimName:
                            description: Name of a PersistentVolumeClaim in this namespace.
                            type: string
                          path:
                            description: Folder in the volume.
                            maxLength: 1024
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: "must stay inside the volume: remove the .."
                              rule: "!('..' in self.split('/'))"
                        required:
                        - claimName
                        - path
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: give either s3 or volume
                      rule: has(self.s3) != has(self.volume)
                required:
                - schedule
                - target
                type: object
              config:
                default: ""
                description: >-
                  Sections of quorate.toml, such as limits, quota or log. The operator writes
                  node, listen, keys and tls.
                maxLength: 65536
                type: string
              expose:
                description: Gives each member a name that clients outside Kubernetes reach.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    default: {}
                    description: More annotations of these Services.
                    type: object
                  domain:
                    description: >-
                      Each member gets a LoadBalancer Service, annotated for ExternalDNS as
                      CLUSTER-ID.DOMAIN, and all get one as CLUSTER.DOMAIN.
                    maxLength: 190
                    pattern: ^([a-z0-9]([a-z0-9-]*[a-z0-9])?\.)*[a-z]([a-z0-9-]*[a-z0-9])?$
                    type: string
                required:
                - domain
                type: object
              gateway:
                description: >-
                  Runs `quorate gateway` as the Deployment and Service CLUSTER-gateway, on port
                  7480.
                nullable: true
                properties:
                  api:
                    default: false
                    description: Serves the JSON API. Callers send their own API keys.
                    type: boolean
                  args:
                    default: []
                    description: >-
                      Additional options of `quorate gateway`, such as --host=ledger.example or
                      --rate-limit=100.
                    items:
                      type: string
                    type: array
                  console:
                    default: false
                    description: Serves the console, which shows only public data.
                    type: boolean
                  insecureHttp:
                    default: false
                    description: Serves plain HTTP, for an ingress or service mesh that terminates TLS.
                    type: boolean
                  replicas:
                    default: 2
                    description: Number of Pods.
                    format: int32
                    maximum: 1000.0
                    minimum: 0.0
                    type: integer
                  resources:
                    default:
                      limits: {}
                      requests: {}
                    description: CPU and memory of each Pod.
                    properties:
                      limits:
                        additionalProperties:
                          description: >-
                            IntOrString is a type that can hold an int32 or a string.  When used in JSON or
                            YAML marshalling and unmarshalling, it produces or consumes the inner type. 
                            This allows you to have, for example, a JSON field that can accept a name or number.
                          x-kubernetes-int-or-string: true
                        default: {}
                        description: As for a container.
                        type: object
                      requests:
                        additionalProperties:
                          description: >-
                            IntOrString is a type that can hold an int32 or a string.  When used in JSON or
                            YAML marshalling and unmarshalling, it produces or consumes the inner type. 
                            This allows you to have, for example, a JSON field that can accept a name or number.
                          x-kubernetes-int-or-string: true
                        default: {}
                        description: "As for a container, such as cpu: 500m and memory: 1Gi."
                        type: object
                    type: object
                  sigstore:
                    description: Serves a Rekor v2 log that `quorate sigstore create` has created.
                    nullable: true
                    properties:
                      principal:
                        description: >-
                          The principal in spec.access that writes the log. It needs the roles writer and
                          builder on the log's ledger.
                        maxLength: 63
                        pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?$
                        type: string
                      secretName:
                        description: Secret with the log's signing key, log.key.
                        minLength: 1
                        type: string
                    required:
                    - principal
                    - secretName
                    type: object
                  tlsSecretName:
                    description: Secret with the gateway's tls.crt and tls.key.
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: enable at least one of api, console and sigstore
                  rule: self.api || self.console || has(self.sigstore)
                - message: set either tlsSecretName or insecureHttp
                  rule: has(self.tlsSecretName) != self.insecureHttp
              hardened:
                default: false
                description: |-
                  New clusters are always hardened. For a cluster of release 0.3.0 or earlier, true makes members require an administrator's
                  signature on every administrative change. This cannot be undone. Move the Secret CLUSTER-recovery offline afterwards.
                type: boolean
                x-kubernetes-validations:
                - message: "hardening cannot be undone: keep it set to true"
                  rule: self || !oldSelf
              image:
                description: Container image of the nodes, without a tag.
                maxLength: 512
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: "must have no tag: put the tag into spec.version"
                  rule: "!self.matches(':[^/]*$')"
              imagePullSecrets:
                default: []
                description: Secrets with which the image is pulled.
                items:
                  description: >-
                    LocalObjectReference contains enough information to let you locate the
                    referenced object inside the same namespace.
                  properties:
                    name:
                      description: "Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names"
                      type: string
                  required:
                  - name
                  type: object
                type: array
              ledgers:
                default: []
                description: Ledgers to create besides `default`. A ledger that is taken off the list stays.
                items:
                  pattern: ^[a-z0-9][a-z0-9._-]{0,63}$
                  type: string
                type: array
                x-kubernetes-list-type: set
              members:
                default: 3
                description: "Number of voting members: 1, 3, 5 or 7."
                format: int32
                type: integer
                x-kubernetes-validations:
                - message: "must be 1, 3, 5 or 7: an even number survives no more failures than one less"
                  rule: self in [1, 3, 5, 7]
                - message: "a cluster cannot shrink to one member: restore a backup into a new one"
                  rule: self != 1 || oldSelf == 1
              networkPolicy:
                default: true
                description: >-
                  Whether to make a NetworkPolicy that admits only members to the peer port. Turn
                  it off to write a stricter one.
                type: boolean
              origin:
                description: "Name that is part of everything the cluster signs: a domain of yours and a path, such as ledger.example/prod."
                maxLength: 120
                pattern: ^[a-z0-9][a-z0-9._-]*(/[a-z0-9][a-z0-9._-]*)*$
                type: string
                x-kubernetes-validations:
                - message: "cannot be changed: it is part of everything the cluster has signed"
                  rule: self == oldSelf
              paused:
                default: false
                description: >-
                  The operator changes nothing, and only reports the status. The members go on
                  serving.
                type: boolean
              placement:
                default:
                  neverShare: []
                  nodeSelector: {}
                  spreadOver:
                  - kubernetes.io/hostname
                  - topology.kubernetes.io/zone
                  tolerations: []
                description: Where the Pods run.
                properties:
                  neverShare:
                    default: []
                    description: >-
                      Labels of nodes whose values no two members may share. A new member may share
                      them with the one that it replaces.
                    items:
                      type: string
                    type: array
                  nodeSelector:
                    additionalProperties:
                      type: string
                    default: {}
                    description: As for a Pod.
                    type: object
                  spreadOver:
                    default:
                    - kubernetes.io/hostname
                    - topology.kubernetes.io/zone
                    description: >-
                      Labels of nodes. Members prefer nodes on which each of them has a value that no
                      other member's node has.
                    items:
                      type: string
                    type: array
                  tolerations:
                    default: []
                    description: As for a Pod.
                    items:
                      description: >-
                        The pod this Toleration is attached to tolerates any taint that matches the
                        triple <key,value,effect> using the matching operator <operator>.
                      properties:
                        effect:
                          description: >-
                            Effect indicates the taint effect to match. Empty means match all taint
                            effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                          type: string
                        key:
                          description: >-
                            Key is the taint key that the toleration applies to. Empty means match all
                            taint keys. If the key is empty, operator must be Exists; this combination means to
                            match all values and all keys.
                          type: string
                        operator:
                          description: >-
                            Operator represents a key's relationship to the value. Valid operators are
                            Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so
                            that a pod can tolerate all taints of a particular category.
                          type: string
                        tolerationSeconds:
                          description: >-
                            TolerationSeconds represents the period of time the toleration (which must be
                            of effect NoExecute, otherwise this field is ignored) tolerates the taint. By
                            default, it is not set, which means tolerate the taint forever (do not evict). Zero
                            and negative values will be treated as 0 (evict immediately) by the system.
                          format: int64
                          type: integer
                        value:
                          description: >-
                            Value is the taint value the toleration matches to. If the operator is Exists,
                            the value should be empty, otherwise just a regular string.
                          type: string
                      type: object
                    type: array
                type: object
              pods:
                default:
                  annotations: {}
                  env: []
                  labels: {}
                  priorityClassName: null
                  securityContext: null
                  serviceAccountName: null
                  volumeMounts: []
                  volumes: []
                description: "Additions to all Pods: those of the members, the gateway and the backups."
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Additional annotations.
                    type: object
                  env:
                    default: []
                    description: Additional environment variables, as for a container.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  labels:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Additional labels.
                    maxProperties: 64
                    type: object
                    x-kubernetes-validations:
                    - message: "the operator sets quorate.dev/* and app.kubernetes.io/name, component and managed-by: remove them"
                      rule: >-
                        self.all(key, !key.startsWith('quorate.dev/') && !(key in
                        ['app.kubernetes.io/name', 'app.kubernetes.io/component', 'app.kubernetes.io/managed-by']))
                  priorityClassName:
                    description: As for a Pod.
                    nullable: true
                    type: string
                  securityContext:
                    description: |-
                      Replaces the user and groups, which are 65532 by default. With {}, the platform assigns them, which is the default on
                      OpenShift. The user owns the members' files, so set it when you create the cluster.
                    nullable: true
                    properties:
                      fsGroup:
                        description: As for a Pod. Members can read their certificates only through this group.
                        format: int32
                        minimum: 0.0
                        nullable: true
                        type: integer
                      runAsGroup:
                        description: As for a Pod.
                        format: int32
                        minimum: 0.0
                        nullable: true
                        type: integer
                      runAsUser:
                        description: As for a Pod.
                        format: int32
                        minimum: 1.0
                        nullable: true
                        type: integer
                    type: object
                  serviceAccountName:
                    description: As for a Pod. Its token is not mounted.
                    nullable: true
                    type: string
                  volumeMounts:
                    default: []
                    description: Additional mounts, as for a container.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  volumes:
                    default: []
                    description: Additional volumes, as for a Pod.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
              replace:
                default: []
                description: >-
                  Ids of members to replace now. Ids are never used again, so they may stay on
                  the list.
                items:
                  format: int64
                  maximum: 1000000.0
                  minimum: 1.0
                  type: integer
                type: array
                x-kubernetes-list-type: set
              replaceAfterSeconds:
                default: 600
                description: |-
                  A member is replaced when the leader has not heard it and its Pod was not ready for this long, or its Pod was stuck in
                  Terminating for this long. 0: never.
                format: int32
                maximum: 31536000.0
                minimum: 0.0
                type: integer
              resources:
                default:
                  limits: {}
                  requests: {}
                description: Processors and memory of each member.
                properties:
                  limits:
                    additionalProperties:
                      description: >-
                        IntOrString is a type that can hold an int32 or a string.  When used in JSON or
                        YAML marshalling and unmarshalling, it produces or consumes the inner type. 
                        This allows you to have, for example, a JSON field that can accept a name or number.
                      x-kubernetes-int-or-string: true
                    default: {}
                    description: As for a container.
                    type: object
                  requests:
                    additionalProperties:
                      description: >-
                        IntOrString is a type that can hold an int32 or a string.  When used in JSON or
                        YAML marshalling and unmarshalling, it produces or consumes the inner type. 
                        This allows you to have, for example, a JSON field that can accept a name or number.
                      x-kubernetes-int-or-string: true
                    default: {}
                    description: "As for a container, such as cpu: 500m and memory: 1Gi."
                    type: object
                type: object
              restore:
                description: >-
                  Founds the cluster from a backup. It has no effect on a cluster that is founded
                  already.
                nullable: true
                properties:
                  from:
                    description: Where the backup is.
                    properties:
                      s3:
                        description: In an S3-compatible object store.
                        nullable: true
                        properties:
                          secretName:
                            description: >-
                              Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_DEFAULT_REGION and,
                              if it is not Amazon's, AWS_ENDPOINT_URL.
                            type: string
                          url:
                            description: s3://BUCKET/PREFIX
                            pattern: ^s3://[^/]
                            type: string
                        required:
                        - secretName
                        - url
                        type: object
                      volume:
                        description: In a folder of a volume.
                        nullable: true
                        properties:
                          claimName:
                            description: Name of a PersistentVolumeClaim in this namespace.
                            type: string
                          path:
                            description: Folder in the volume.
                            maxLength: 1024
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: "must stay inside the volume: remove the .."
                              rule: "!('..' in self.split('/'))"
                        required:
                        - claimName
                        - path
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: give either s3 or volume
                      rule: has(self.s3) != has(self.volume)
                  identitySecretName:
                    description: >-
                      Secret whose key `identity` holds a secret key of age, if the backup is
                      encrypted. Delete it once the cluster is ready.
                    nullable: true
                    type: string
                  policyConfigMap:
                    description: "ConfigMap with default.policy and _system.policy, by which the backup is verified: CLUSTER-identity of the old cluster."
                    type: string
                required:
                - from
                - policyConfigMap
                type: object
              signedWrites:
                default: false
                description: |-
                  New clusters always require signed writes. For a cluster of release 0.3.0 or earlier, true takes the upgrade step: it hardens
                  the cluster, and members refuse unsigned writes. This cannot be undone. Upgrade the members and clients first.
                type: boolean
                x-kubernetes-validations:
                - message: "signed writes cannot be undone: keep it set to true"
                  rule: self || !oldSelf
              storage:
                description: The volume of each member. It holds the data and the member's signing keys.
                properties:
                  size:
                    description: Size, such as 20Gi. It can grow if the storage class allows that.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "must be a size of at least 1Gi, such as 20Gi: a node keeps 512Mi free"
                      rule: isQuantity(self) && !quantity(self).isLessThan(quantity('1Gi'))
                    - message: volumes cannot shrink
                      rule: "!isQuantity(self) || !quantity(self).isLessThan(quantity(oldSelf))"
                  storageClassName:
                    description: "Storage class of new volumes. Default: that of the Kubernetes cluster."
                    nullable: true
                    type: string
                required:
                - size
                type: object
              tls:
                default: {}
                description: >-
                  Who issues the TLS certificates. By default the operator does, with an
                  authority for this cluster alone.
                properties:
                  authorityOverlapSeconds:
                    description: |-
                      How long a new certificate authority is trusted before members use its certificates, and an old one after they have stopped.
                      Clients have this long to load the new authority.crt. Default: 86400. Members need up to 120 to load it.
                    format: int32
                    maximum: 31536000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  issuerRef:
                    description: >-
                      An issuer of cert-manager that signs URI names and fills ca.crt. Whoever can
                      use it can act as any member or operator.
                    nullable: true
                    properties:
                      kind:
                        default: Issuer
                        description: Issuer or ClusterIssuer.
                        enum:
                        - Issuer
                        - ClusterIssuer
                        type: string
                      name:
                        description: Name of the issuer.
                        type: string
                    required:
                    - name
                    type: object
                type: object
                x-kubernetes-validations:
                - message: "cannot be changed between cert-manager and the built-in authority: restore a backup into a new cluster"
                  rule: has(self.issuerRef) == has(oldSelf.issuerRef)
              version:
                description: >-
                  Tag of the image, or TAG@sha256:DIGEST. Changing it upgrades one member at a
                  time, the leader last.
                pattern: ^\w[\w.-]{0,127}(@sha256:[0-9a-f]{64})?$
                type: string
            required:
            - image
            - origin
            - storage
            - version
            type: object
          status:
            description: How the cluster is.
            nullable: true
            properties:
              conditions:
                default: []
                description: |-
                  Ready: everything is as specified. Available: a majority follows one leader. RootsConsistent: all show one history.
                  Spread: a majority survives the loss of any one zone or machine.
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      format: date-time
                      type: string
                    message:
                      description: Why, for people.
                      type: string
                    observedGeneration:
                      description: The metadata.generation that it is about.
                      format: int64
                      nullable: true
                      type: integer
                    reason:
                      description: Why, in one word.
                      type: string
                    status:
                      description: True, False or Unknown.
                      type: string
                    type:
                      description: What it is about.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
              healthyVoters:
                default: 0
                description: How many of them are known to be ready and caught up.
                format: int32
                type: integer
              leader:
                description: Pod of the leader.
                nullable: true
                type: string
              members:
                default: []
                description: The members, and those that are joining or leaving.
                items:
                  properties:
                    address:
                      description: Where clients reach it.
                      nullable: true
                      type: string
                    downSince:
                      description: >-
                        Since when the leader has not heard it and its Pod was not ready, or its Pod
                        has been stuck in Terminating.
                      format: date-time
                      nullable: true
                      type: string
                    fenced:
                      description: Whether it was taken out of service because it showed another history.
                      type: boolean
                    healthy:
                      description: Whether it is ready and has caught up.
                      type: boolean
                    id:
                      description: Its node id, which is never used again.
                      format: int64
                      type: integer
                    lag:
                      description: Entries of the leader's log that it has yet to apply.
                      format: int64
                      nullable: true
                      type: integer
                    name:
                      description: Name of its Pod and its volume.
                      type: string
                    problem:
                      description: What is wrong with it.
                      nullable: true
                      type: string
                    role:
                      description: Leader, Follower, Invited, Learner or Leaving; Unknown while no leader answers.
                      type: string
                    version:
                      description: The release that it says it runs.
                      nullable: true
                      type: string
                    zone:
                      description: The zone of its machine.
                      nullable: true
                      type: string
                  required:
                  - fenced
                  - healthy
                  - id
                  - name
                  - role
                  type: object
                type: array
              observedGeneration:
                description: The metadata.generation that this status describes.
                format: int64
                nullable: true
                type: integer
              retiredVolumes:
                default: []
                description: >-
                  Volumes of former members. They hold data and old signing keys, and stay until
                  you delete them.
                items:
                  type: string
                type: array
              voters:
                default: 0
                description: Number of members that vote.
                format: int32
                type: integer
            type: object
        required:
        - spec
        title: QuorateCluster
        type: object
        x-kubernetes-validations:
        - message: "metadata.name must begin with a letter and have no dots and at most 45 characters: other names are made of it"
          rule: >-
            self.metadata.name.matches('^[a-z][a-z0-9-]*$') && size(self.metadata.name) <=
            45
    served: true
    storage: true
    subresources:
      scale:
        specReplicasPath: .spec.members
        statusReplicasPath: .status.voters
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: quoratebackups.quorate.dev
spec:
  group: quorate.dev
  names:
    categories:
    - quorate
    kind: QuorateBackup
    plural: quoratebackups
    singular: quoratebackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          One run of a backup. It adds what is new to the backup at its target. Deleting
          it keeps the backup.
        properties:
          spec:
            description: What to back up, and where to.
            properties:
              cluster:
                description: Name of a QuorateCluster in this namespace.
                type: string
              recipients:
                description: >-
                  Public keys of age (age1…) to which the backup is encrypted. They cannot be
                  changed once the target holds a backup.
                items:
                  maxLength: 4096
                  pattern: ^age1[a-z0-9]+$
                  type: string
                maxItems: 16
                type: array
              target:
                description: An empty place, or one with an earlier backup of this cluster.
                properties:
                  s3:
                    description: In an S3-compatible object store.
                    nullable: true
                    properties:
                      secretName:
                        description: >-
                          Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_DEFAULT_REGION and,
                          if it is not Amazon's, AWS_ENDPOINT_URL.
                        type: string
                      url:
                        description: s3://BUCKET/PREFIX
                        pattern: ^s3://[^/]
                        type: string
                    required:
                    - secretName
                    - url
                    type: object
                  volume:
                    description: In a folder of a volume.
                    nullable: true
                    properties:
                      claimName:
                        description: Name of a PersistentVolumeClaim in this namespace.
                        type: string
                      path:
                        description: Folder in the volume.
                        maxLength: 1024
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "must stay inside the volume: remove the .."
                          rule: "!('..' in self.split('/'))"
                    required:
                    - claimName
                    - path
                    type: object
                type: object
                x-kubernetes-validations:
                - message: give either s3 or volume
                  rule: has(self.s3) != has(self.volume)
            required:
            - cluster
            - target
            type: object
            x-kubernetes-validations:
            - message: "cannot be changed: create another QuorateBackup"
              rule: self == oldSelf
          status:
            description: How far the backup is.
            nullable: true
            properties:
              conditions:
                default: []
                description: "Complete: the backup is written."
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      format: date-time
                      type: string
                    message:
                      description: Why, for people.
                      type: string
                    observedGeneration:
                      description: The metadata.generation that it is about.
                      format: int64
                      nullable: true
                      type: integer
                    reason:
                      description: Why, in one word.
                      type: string
                    status:
                      description: True, False or Unknown.
                      type: string
                    type:
                      description: What it is about.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
              observedGeneration:
                description: The metadata.generation that this status describes.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: QuorateBackup
        type: object
        x-kubernetes-validations:
        - message: "metadata.name must begin with a letter and have no dots and at most 56 characters: other names are made of it"
          rule: >-
            self.metadata.name.matches('^[a-z][a-z0-9-]*$') && size(self.metadata.name) <=
            56
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: quoratescheduledbackups.quorate.dev
spec:
  group: quorate.dev
  names:
    categories:
    - quorate
    kind: QuorateScheduledBackup
    plural: quoratescheduledbackups
    singular: quoratescheduledbackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .spec.schedule
      name: Schedule
      type: string
    - jsonPath: .status.conditions[0].reason
      name: Status
      type: string
    - jsonPath: .status.lastSuccessfulTime
      name: Last success
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Brings one backup up to date on a schedule. Deleting it keeps the backup.
        properties:
          spec:
            description: What to back up, when, and where to.
            properties:
              cluster:
                description: Name of a QuorateCluster in this namespace.
                type: string
              recipients:
                description: >-
                  Public keys of age (age1…) to which the backup is encrypted. They cannot be
                  changed once the target holds a backup.
                items:
                  maxLength: 4096
                  pattern: ^age1[a-z0-9]+$
                  type: string
                maxItems: 16
                type: array
              schedule:
                description: |-
                  As for a CronJob, in UTC, such as "0 * * * *". A run waits for the one before. With "continuous", a Deployment keeps
                  the backup a few seconds behind the cluster instead.
                type: string
              startDeadlineSeconds:
                description: "A run that has had no running Pod for this long is deleted, so that it does not block later ones. Default: 600."
                format: int32
                minimum: 1.0
                nullable: true
                type: integer
              suspend:
                default: false
                description: Starts no more runs.
                type: boolean
              target:
                description: An empty place, or one with an earlier backup of this cluster.
                properties:
                  s3:
                    description: In an S3-compatible object store.
                    nullable: true
                    properties:
                      secretName:
                        description: >-
                          Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_DEFAULT_REGION and,
                          if it is not Amazon's, AWS_ENDPOINT_URL.
                        type: string
                      url:
                        description: s3://BUCKET/PREFIX
                        pattern: ^s3://[^/]
                        type: string
                    required:
                    - secretName
                    - url
                    type: object
                  volume:
                    description: In a folder of a volume.
                    nullable: true
                    properties:
                      claimName:
                        description: Name of a PersistentVolumeClaim in this namespace.
                        type: string
                      path:
                        description: Folder in the volume.
                        maxLength: 1024
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "must stay inside the volume: remove the .."
                          rule: "!('..' in self.split('/'))"
                    required:
                    - claimName
                    - path
                    type: object
                type: object
                x-kubernetes-validations:
                - message: give either s3 or volume
                  rule: has(self.s3) != has(self.volume)
            required:
            - cluster
            - schedule
            - target
            type: object
          status:
            description: How the runs went.
            nullable: true
            properties:
              conditions:
                default: []
                description: "Ready: runs are scheduled, and the last one did not fail or stall."
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      format: date-time
                      type: string
                    message:
                      description: Why, for people.
                      type: string
                    observedGeneration:
                      description: The metadata.generation that it is about.
                      format: int64
                      nullable: true
                      type: integer
                    reason:
                      description: Why, in one word.
                      type: string
                    status:
                      description: True, False or Unknown.
                      type: string
                    type:
                      description: What it is about.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
              lastSuccessfulTime:
                description: When the last successful run ended.
                format: date-time
                nullable: true
                type: string
              observedGeneration:
                description: The metadata.generation that this status describes.
                format: int64
                nullable: true
                type: integer
              stalledRun:
                description: The last run, if it was deleted because it had no running Pod.
                nullable: true
                properties:
                  created:
                    description: When its Job was created.
                    format: date-time
                    type: string
                  message:
                    description: What kept it from running.
                    type: string
                required:
                - created
                - message
                type: object
            type: object
        required:
        - spec
        title: QuorateScheduledBackup
        type: object
        x-kubernetes-validations:
        - message: "metadata.name must begin with a letter and have no dots and at most 45 characters: other names are made of it"
          rule: >-
            self.metadata.name.matches('^[a-z][a-z0-9-]*$') && size(self.metadata.name) <=
            45
    served: true
    storage: true
    subresources:
      status: {}
