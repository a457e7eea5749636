{{- if eq .Values.mode "statefulset" }}
{{- $name := .Release.Name }}
{{- $cluster := .Values.cluster }}
{{- $labels := printf "{app.kubernetes.io/name: quorate, app.kubernetes.io/instance: %q}" $name }}
{{- $image := printf "%s:%v" $cluster.image ($cluster.version | default .Chart.AppVersion) | quote }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
spec:
  selector: {{ $labels }}
  clusterIP: None
  # A node is ready only after it has found the others by these names.
  publishNotReadyAddresses: true
  ports:
    - {name: client, port: 7400}
    - {name: peer, port: 7401}
    - {name: http, port: 7402}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  selector:
    matchLabels: {{ $labels }}
  minAvailable: {{ min (add1 (div $cluster.members 2)) (sub $cluster.members 1) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
spec:
  podSelector:
    matchLabels: {{ $labels }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7400}, {port: 7402}]
    - ports: [{port: 7401}]
      from:
        - podSelector:
            matchLabels: {{ $labels }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
spec:
  # As many as `quorate init` made. Another number does not change who is a member.
  replicas: {{ $cluster.members }}
  ordinals: {start: 1}
  serviceName: {{ $name }}
  # No node is ready without a majority.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      imagePullSecrets: {{ toJson $cluster.imagePullSecrets }}
      {{- include "quorate.podSecurity" . | nindent 6 }}
      {{- include "quorate.spread" $labels | nindent 6 }}
      initContainers:
        # Kubernetes may have opened the data directory to the group, which a node refuses.
        - name: prepare
          image: {{ $image }}
          command: [sh, -c, "cd /var/lib/quorate && mkdir -p data && chmod go= data"]
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
          resources: {{- toYaml $cluster.resources | nindent 12 }}
          {{- include "quorate.containerSecurity" . | nindent 10 }}
      containers:
        - name: quorate
          image: {{ $image }}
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
          resources: {{- toYaml $cluster.resources | nindent 12 }}
          {{- include "quorate.containerSecurity" . | nindent 10 }}
      volumes:
        - name: nodes
          projected:
            defaultMode: 288 # 0440
            sources:
              {{- range until (int $cluster.members) }}
              {{- $pod := printf "%s-%d" $name (add1 .) }}
              - secret:
                  name: {{ $pod }}
                  items:
                    {{- range list "quorate.toml" "cluster.toml" "keys/cosigner.key" "keys/block.key" "keys/log.secret"
                      "tls/authority.crt" "tls/server.crt" "tls/server.key" "tls/peer.crt" "tls/peer.key" }}
                    - {key: {{ base . }}, path: {{ $pod }}/{{ . -}} }
                    {{- end }}
              {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $cluster.storage.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $cluster.storage.size | quote }}
{{- end }}
