{{- if eq .Values.mode "statefulset" }}
{{- $name := .Release.Name }}
{{- $cluster := .Values.cluster }}
{{- $labels := printf "{app.kubernetes.io/name: quorate, app.kubernetes.io/instance: %q}" $name }}
{{- $image := include "quorate.image" (dict "root" . "of" "cluster") }}
{{- $pods := $cluster.pods | default dict }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- /* Nodes that already run keep their user on OpenShift, because it owns their files. */}}
{{- $granted := and ($installed.status).replicas $installed.spec.template.spec.securityContext }}
{{- $strategies := list "{type: OnDelete, rollingUpdate: null}" }}
{{- /* The API server refuses OnDelete beside the rollingUpdate that it has defaulted in an earlier release, and server-side apply
can remove only a field that it owns. So that one upgrade first claims the field, with a partition that updates no Pod. */}}
{{- if (($installed.spec).updateStrategy).rollingUpdate }}
{{- $strategies = prepend $strategies "{type: RollingUpdate, rollingUpdate: {partition: 1000}}" }}
{{- end }}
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
{{- if ne (toString $cluster.networkPolicy) "false" }}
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
{{- end }}
{{- range $strategy := $strategies }}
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
  # A rolling update would stop a node while another is down. deploy/kubernetes/roll replaces the Pods safely.
  updateStrategy: {{ $strategy }}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata: {{- include "quorate.podMetadata" (dict "labels" $labels "pods" $pods) | trim | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      imagePullSecrets: {{ toJson $cluster.imagePullSecrets }}
      {{- include "quorate.podSettings" (dict "root" $ "labels" $labels "pods" $pods "placement" ($cluster.placement | default dict) "granted" $granted) | nindent 6 }}
      initContainers:
        # Each node sees only its own keys. A subPath mount would do that too, but becomes empty when a Secret changes.
        - name: prepare
          image: {{ $image }}
          command: [sh, -euc, 'umask 077; cd "/secrets/$POD_NAME"; cp -RLf . /etc/quorate']
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          volumeMounts:
            - {name: nodes, mountPath: /secrets}
            - {name: node, mountPath: /etc/quorate}
          resources: {{- toYaml $cluster.resources | nindent 12 }}
          {{- include "quorate.containerSecurity" . | nindent 10 }}
      containers:
        - name: quorate
          image: {{ $image }}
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
            - {{ include "quorate.podAddresses" . }}
            - {name: QUORATE_NODE__DATA_DIR, value: /var/lib/quorate/data}
            {{- range $pods.env }}
            - {{ toJson . }}
            {{- end }}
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
            {{- range $pods.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
          resources: {{- toYaml $cluster.resources | nindent 12 }}
          {{- include "quorate.containerSecurity" . | nindent 10 }}
        # The node reloads its certificates, so they follow the Secret.
        - name: certificates
          image: {{ $image }}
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
          {{- include "quorate.containerSecurity" . | nindent 10 }}
      volumes:
        - {name: node, emptyDir: {medium: Memory}}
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
        {{- range $pods.volumes }}
        - {{ toJson . }}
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
{{- end }}
