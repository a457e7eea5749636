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
  selector:
    matchLabels: {app.kubernetes.io/name: quorate, app.kubernetes.io/instance: "quorate"}
  template:
    metadata:
      labels: {app.kubernetes.io/name: quorate, app.kubernetes.io/instance: "quorate"}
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
        # Kubernetes may have opened the data directory to the group, which a node refuses.
        - name: prepare
          image: "registry.example/quorate:0.2.0"
          command: [sh, -c, "cd /var/lib/quorate && mkdir -p data && chmod go= data"]
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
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
          image: "registry.example/quorate:0.2.0"
          args: [server, --config, /etc/quorate/quorate.toml]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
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
            # Each node sees its own keys only.
            - {name: nodes, mountPath: /etc/quorate, subPathExpr: $(POD_NAME)}
          resources:
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      volumes:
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
