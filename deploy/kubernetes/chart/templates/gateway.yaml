{{- if and (.Values.gateway).enabled (eq .Values.mode "statefulset") }}
{{- $gateway := .Values.gateway }}
{{- $cluster := .Values.cluster }}
{{- $release := .Release.Name }}
{{- $name := printf "%s-gateway" $release }}
{{- /* The name differs from the nodes', so that their Service, budget and NetworkPolicy do not select these Pods. */}}
{{- $labels := printf "{app.kubernetes.io/name: quorate-gateway, app.kubernetes.io/instance: %q}" $release }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty $gateway.tlsSecretName) }}
{{- $secrets := dict }}
{{- $pods := $cluster.pods | default dict }}
{{- $placement := pick ($cluster.placement | default dict) "nodeSelector" "tolerations" }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
spec:
  selector: {{ $labels }}
  ports:
    - {name: gateway, port: 7480}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
spec:
  replicas: {{ $gateway.replicas }}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata: {{- include "quorate.podMetadata" (dict "labels" $labels "pods" $pods) | trim | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      imagePullSecrets: {{ toJson $cluster.imagePullSecrets }}
      {{- include "quorate.podSettings" (dict "root" . "labels" $labels "pods" $pods "placement" $placement) | nindent 6 }}
      containers:
        - name: gateway
          image: {{ include "quorate.image" (dict "root" . "of" "cluster") }}
          {{- include "quorate.gatewayCommand" . | nindent 10 }}
          args:
            - gateway
            # The Service keeps sending requests for a moment after SIGTERM.
            - --shutdown-delay=5s
            {{- range until (int $cluster.members) }}
            - --endpoints=https://{{ $release }}-{{ add1 . }}.{{ $release }}.{{ $.Release.Namespace }}.svc:7400
            {{- end }}
            - --policy=/etc/quorate/client/default.policy,/etc/quorate/client/_system.policy
            - --cacert=/etc/quorate/client/authority.crt
            - --host={{ $name }}
            {{- range list "" ".svc" ".svc.cluster.local" }}
            - --host={{ $name }}.{{ $.Release.Namespace }}{{ . }}
            {{- end }}
            {{- if $gateway.api }}
            - --api
            {{- end }}
            {{- if $gateway.console }}
            - --console
            {{- end }}
            {{- with $gateway.tlsSecretName }}
            {{- $_ := set $secrets "tls" . }}
            - --tls-cert=/etc/quorate/tls/tls.crt
            - --tls-key=/etc/quorate/tls/tls.key
            {{- else }}
            - --insecure-http
            {{- end }}
            {{- with $gateway.sigstore }}
            {{- $_ := set $secrets "sigstore" (required "set gateway.sigstore.secretName" .secretName) }}
            {{- $_ := set $secrets "key" (printf "%s-key-%s" $release (required "set gateway.sigstore.principal" .principal)) }}
            - --sigstore-key=/etc/quorate/sigstore/log.key
            - --api-key-file=/etc/quorate/key/api-key
            {{- end }}
            {{- range $gateway.args }}
            - {{ quote . }}
            {{- end }}
          env:
            - {{ include "quorate.podAddresses" . }}
            - {name: TMPDIR, value: /var/lib/quorate}
            {{- range $pods.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: gateway, containerPort: 7480}
          livenessProbe: {httpGet: {scheme: {{ $scheme }}, path: /livez, port: gateway}, timeoutSeconds: 5}
          readinessProbe: {httpGet: {scheme: {{ $scheme }}, path: /readyz, port: gateway}, timeoutSeconds: 5, periodSeconds: 2}
          volumeMounts:
            - {name: home, mountPath: /var/lib/quorate}
            - {name: client, mountPath: /etc/quorate/client}
            {{- range $volume, $_ := $secrets }}
            - {name: {{ $volume }}, mountPath: /etc/quorate/{{ $volume -}} }
            {{- end }}
            {{- range $pods.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
          resources: {{- toYaml $gateway.resources | nindent 12 }}
          {{- include "quorate.containerSecurity" . | nindent 10 }}
      volumes:
        - {name: home, emptyDir: {}}
        - {name: client, configMap: {name: {{ $release }}-client}}
        {{- range $volume, $secret := $secrets }}
        - {name: {{ $volume }}, secret: {secretName: {{ quote $secret }}, defaultMode: 288}} # 0440
        {{- end }}
        {{- range $pods.volumes }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
