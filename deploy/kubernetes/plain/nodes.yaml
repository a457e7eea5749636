# Written by deploy/kubernetes/render. Change the chart instead.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorate
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: quorate, app.kubernetes.io/instance: "quorate"}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7400}, {port: 7402}]
    - ports: [{port: 7401}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: quorate, app.kubernetes.io/instance: "quorate"}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: quorate, app.kubernetes.io/instance: "quorate"}
  minAvailable: 2
---
apiVersion: v1
kind: Service
metadata:
  name: quorate
spec:
  selector: {app.kubernetes.io/name: quorate, app.kubernetes.io/instance: "quorate"}
  clusterIP: None
  # A node is ready only after it has found the others by these names.
  publishNotReadyAddresses: true
  ports:
    - {name: client, port: 7400}
    - {name: peer, port: 7401}
    - {name: http, port: 7402}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  # As many as `quorate init` made. Another number does not change who is a member.
  replicas: 3
  ordinals: {start: 1}
  serviceName: quorate
  # No node is ready without a majority.
  podManagementPolicy: Parallel
  # A rolling update would stop a node while another is down. deploy/kubernetes/roll replaces the Pods safely.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  selector:
    matchLabels: {app.kubernetes.io/name: quorate, app.kubernetes.io/instance: "quorate"}
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: quorate
        app.kubernetes.io/name: quorate
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      imagePullSecrets: []
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: quorate, app.kubernetes.io/instance: "quorate"}
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: quorate, app.kubernetes.io/instance: "quorate"}
      initContainers:
        # Each node sees only its own keys. A subPath mount would do that too, but becomes empty when a Secret changes.
        - name: prepare
          image: "registry.example/quorate:0.4.0"
          command: [sh, -euc, 'umask 077; cd "/secrets/$POD_NAME"; cp -RLf . /etc/quorate']
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          volumeMounts:
            - {name: nodes, mountPath: /secrets}
            - {name: node, mountPath: /etc/quorate}
          resources:
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      containers:
        - name: quorate
          image: "registry.example/quorate:0.4.0"
          command:
            - sh
            - -euc
            - |
              # Kubernetes may open the volumes to fsGroup again at any time, and a node refuses to start on such files.
              mkdir -p /var/lib/quorate/data
              chmod -R go= /var/lib/quorate/data /etc/quorate/keys /etc/quorate/tls
              # [::] includes IPv4, but a machine may have IPv6 disabled.
              case "$POD_IPS" in
                *:*) export QUORATE_LISTEN__CLIENT='[::]:7400' QUORATE_LISTEN__PEER='[::]:7401' QUORATE_LISTEN__HTTP='[::]:7402' ;;
              esac
              exec quorate "$@"
            - sh
          args: [server, --config, /etc/quorate/quorate.toml]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IPS, valueFrom: {fieldRef: {fieldPath: status.podIPs}}}
            - {name: QUORATE_NODE__DATA_DIR, value: /var/lib/quorate/data}
          ports:
            - {name: client, containerPort: 7400}
            - {name: peer, containerPort: 7401}
            - {name: http, containerPort: 7402}
          startupProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 5, periodSeconds: 1, failureThreshold: 3600}
          livenessProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 5, failureThreshold: 6}
          readinessProbe: {httpGet: {path: /readyz, port: http}, timeoutSeconds: 5, periodSeconds: 2, failureThreshold: 2}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: node, mountPath: /etc/quorate}
          resources:
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
        # The node reloads its certificates, so they follow the Secret.
        - name: certificates
          image: "registry.example/quorate:0.4.0"
          command:
            - sh
            - -uc
            - |
              trap 'exit 0' TERM
              umask 077
              while sleep 10 & wait; do
                # After cd, all files come from one version of the Secret. If that is deleted meanwhile, nothing is replaced.
                mkdir -p /etc/quorate/new && cd "/secrets/$POD_NAME/tls" && cp -f -- * /etc/quorate/new &&
                  mv -f /etc/quorate/new/* /etc/quorate/tls
              done
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          volumeMounts:
            - {name: nodes, mountPath: /secrets}
            - {name: node, mountPath: /etc/quorate}
          # Equal, so that the Pod can be of the class Guaranteed.
          resources: {requests: {cpu: 50m, memory: 32Mi}, limits: {cpu: 50m, memory: 32Mi}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      volumes:
        - {name: node, emptyDir: {medium: Memory}}
        - name: nodes
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret:
                  name: quorate-1
                  items:
                    - {key: quorate.toml, path: quorate-1/quorate.toml}
                    - {key: cluster.toml, path: quorate-1/cluster.toml}
                    - {key: cosigner.key, path: quorate-1/keys/cosigner.key}
                    - {key: block.key, path: quorate-1/keys/block.key}
                    - {key: log.secret, path: quorate-1/keys/log.secret}
                    - {key: authority.crt, path: quorate-1/tls/authority.crt}
                    - {key: server.crt, path: quorate-1/tls/server.crt}
                    - {key: server.key, path: quorate-1/tls/server.key}
                    - {key: peer.crt, path: quorate-1/tls/peer.crt}
                    - {key: peer.key, path: quorate-1/tls/peer.key}
              - secret:
                  name: quorate-2
                  items:
                    - {key: quorate.toml, path: quorate-2/quorate.toml}
                    - {key: cluster.toml, path: quorate-2/cluster.toml}
                    - {key: cosigner.key, path: quorate-2/keys/cosigner.key}
                    - {key: block.key, path: quorate-2/keys/block.key}
                    - {key: log.secret, path: quorate-2/keys/log.secret}
                    - {key: authority.crt, path: quorate-2/tls/authority.crt}
                    - {key: server.crt, path: quorate-2/tls/server.crt}
                    - {key: server.key, path: quorate-2/tls/server.key}
                    - {key: peer.crt, path: quorate-2/tls/peer.crt}
                    - {key: peer.key, path: quorate-2/tls/peer.key}
              - secret:
                  name: quorate-3
                  items:
                    - {key: quorate.toml, path: quorate-3/quorate.toml}
                    - {key: cluster.toml, path: quorate-3/cluster.toml}
                    - {key: cosigner.key, path: quorate-3/keys/cosigner.key}
                    - {key: block.key, path: quorate-3/keys/block.key}
                    - {key: log.secret, path: quorate-3/keys/log.secret}
                    - {key: authority.crt, path: quorate-3/tls/authority.crt}
                    - {key: server.crt, path: quorate-3/tls/server.crt}
                    - {key: server.key, path: quorate-3/tls/server.key}
                    - {key: peer.crt, path: quorate-3/tls/peer.crt}
                    - {key: peer.key, path: quorate-3/tls/peer.key}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: "10Gi"
