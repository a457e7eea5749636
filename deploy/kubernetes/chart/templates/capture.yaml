{{- if (.Values.capture).enabled }}
{{- $capture := .Values.capture }}
{{- $cluster := .Values.cluster }}
{{- $release := .Release.Name }}
{{- $namespace := .Release.Namespace }}
{{- $labels := printf "{app.kubernetes.io/name: quorate-capture, app.kubernetes.io/instance: %q}" $release }}
{{- $pods := $capture.pods | default dict }}
{{- $endpoints := list (printf "https://%s.%s.svc:7400" $release $namespace) }}
{{- $policy := "/etc/quorate/client/policy" }}
{{- if eq .Values.mode "statefulset" }}
{{- $endpoints = list }}
{{- range until (int $cluster.members) }}
{{- $endpoints = append $endpoints (printf "https://%s-%d.%s.%s.svc:7400" $release (add1 .) $release $namespace) }}
{{- end }}
{{- $policy = "/etc/quorate/client/default.policy,/etc/quorate/client/_system.policy" }}
{{- end }}
{{- $args := list (printf "--ledger=%s" ($capture.ledger | default "default")) }}
{{- range $capture.appendOnly }}
{{- $args = append $args (printf "--append-only=%s" .) }}
{{- end }}
{{- range $capture.exclude }}
{{- $args = append $args (printf "--exclude=%s" .) }}
{{- end }}
{{- if $capture.alterTables }}
{{- $args = append $args "--alter-tables" }}
{{- end }}
{{- $args = concat $args (list "--" (required "set capture.url" $capture.url)) ($capture.tables | default list) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $release }}-capture
spec:
  # A replication slot has one reader, so a new Pod could not become ready beside the old one.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata: {{- include "quorate.podMetadata" (dict "labels" $labels "pods" $pods) | trim | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ toJson $cluster.imagePullSecrets }}
      {{- include "quorate.podSettings" (dict "root" . "labels" $labels "pods" $pods "placement" $capture) | nindent 6 }}
      containers:
        - name: capture
          image: {{ include "quorate.image" (dict "root" . "of" "cluster") }}
          command:
            - sh
            - -euc
            - |
              case "$POD_IPS" in *:*) any='[::]' ;; *) any=0.0.0.0 ;; esac
              exec quorate table capture "--listen=$any:7460" "$@"
            - sh
          args:
            - --endpoints={{ join "," $endpoints }}
            - --policy={{ $policy }}
            - --cacert=/etc/quorate/client/authority.crt
            - --api-key-file=/etc/quorate/key/api-key
            {{- /* Kubernetes expands $(NAME) in arguments, and turns $$ into $. */}}
            {{- range $args }}
            - {{ replace "$" "$$" . | toJson }}
            {{- end }}
          env:
            - {{ include "quorate.podAddresses" . }}
            - {name: TMPDIR, value: /var/lib/quorate}
            {{- /* Not a password file: fsGroup makes a mounted Secret readable by the group, and such a file is not used. */}}
            {{- with $capture.passwordSecretName }}
            - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}}
            {{- end }}
            {{- range $pods.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: http, containerPort: 7460}
          livenessProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 5, failureThreshold: 6}
          # It fails during a baseline or an outage. A PodMonitor also scrapes a Pod that is not ready.
          readinessProbe: {httpGet: {path: /readyz, port: http}, timeoutSeconds: 5}
          volumeMounts:
            - {name: home, mountPath: /var/lib/quorate}
            - {name: client, mountPath: /etc/quorate/client}
            - {name: key, mountPath: /etc/quorate/key}
            {{- range $pods.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
          resources: {{- toYaml $capture.resources | nindent 12 }}
          {{- include "quorate.containerSecurity" . | nindent 10 }}
      volumes:
        - {name: home, emptyDir: {}}
        - {name: client, configMap: {name: {{ $release }}-client}}
        - {name: key, secret: {secretName: {{ required "set capture.apiKeySecretName" $capture.apiKeySecretName | quote }}, defaultMode: 288}} # 0440
        {{- range $pods.volumes }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
