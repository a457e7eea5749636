{{- if (.Values.admission).enabled }}
{{- $admission := .Values.admission }}
{{- $cluster := .Values.cluster }}
{{- $release := .Release.Name }}
{{- $namespace := .Release.Namespace }}
{{- $name := printf "%s-admission" $release }}
{{- $labels := printf "{app.kubernetes.io/name: quorate-admission, app.kubernetes.io/instance: %q}" $release }}
{{- $pods := $admission.pods | default dict }}
{{- $endpoints := $admission.endpoints }}
{{- $policy := "/etc/quorate/client/policy" }}
{{- if and (not $endpoints) (eq .Values.mode "operator") }}
{{- $endpoints = list (printf "https://%s.%s.svc:7400" $release $namespace) }}
{{- else if and (not $endpoints) (eq .Values.mode "statefulset") }}
{{- range until (int $cluster.members) }}
{{- $endpoints = append $endpoints (printf "https://%s-%d.%s.%s.svc:7400" $release (add1 .) $release $namespace) }}
{{- end }}
{{- $policy = "/etc/quorate/client/default.policy,/etc/quorate/client/_system.policy" }}
{{- else if not $endpoints }}
{{- fail "admission: set endpoints, because this release has no nodes" }}
{{- end }}
{{- if not $admission.gates }}
{{- fail "admission: define at least one policy in gates" }}
{{- end }}
{{- /* A gate that stopped the nodes' Pods could never reach them again. */}}
{{- $exempt := concat (list "kube-system" $namespace) ($admission.exemptNamespaces | default list) }}
{{- range $endpoints }}
{{- with regexFind "[a-z0-9-]+\\.svc[.:]" . }}
{{- $exempt = append $exempt (splitList "." . | first) }}
{{- end }}
{{- end }}
{{- $exempt = uniq $exempt }}
{{- $tokens := dict "listing-token" (include "quorate.listingTokenSecret" .) }}
{{- $generated := dict }}
{{- if not $admission.listingTokenSecretName }}
{{- $_ := set $generated "listing" (get $tokens "listing-token") }}
{{- end }}
{{- with $admission.tokenSecretName }}
{{- $_ := set $tokens "token" . }}
{{- else }}
{{- $_ := set $generated "seed" (printf "%s-path-seed" $name) }}
{{- end }}
{{- $seed := "" }}
{{- range $purpose, $secret := $generated }}
{{- /* An upgrade keeps the token. Without a cluster to look it up in, every rendering has a new one. */}}
{{- $token := ((lookup "v1" "Secret" $namespace $secret).data).token | default (randAlphaNum 48 | b64enc) }}
{{- if lt (b64dec $token | len) 32 }}
{{- fail (printf "the token in the Secret %s has fewer than 32 characters: delete that Secret, and the chart generates another" $secret) }}
{{- end }}
{{- if eq $purpose "seed" }}
{{- $seed = $token }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
data: {token: {{ quote $token -}} }
---
{{- end }}
{{- $authority := $admission.caBundle | b64enc }}
{{- $tls := dict }}
{{- if not $admission.tlsSecretName }}
{{- /* An upgrade keeps the certificate, or the webhooks would not trust the Pods that are still running. */}}
{{- $tls = (lookup "v1" "Secret" $namespace $name).data }}
{{- if not $tls }}
{{- $host := printf "%s.%s.svc" $name $namespace }}
{{- /* OpenSSL takes a certificate with the name of its issuer for a self-signed one. */}}
{{- $ca := genCA (printf "%s-ca" $name) 3650 }}
{{- $leaf := genSignedCert $name nil (list $host) 3650 $ca }}
{{- $tls = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $leaf.Cert) "tls.key" (b64enc $leaf.Key) }}
{{- end }}
{{- $authority = get $tls "ca.crt" }}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}
data: {{ toJson $tls }}
---
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
data:
  {{- range $gate, $text := $admission.gates }}
  {{- if not (regexMatch "^[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?$" $gate) }}
  {{- fail (printf "admission.gates: the name %q must have at most 40 lowercase letters, digits and hyphens" $gate) }}
  {{- end }}
  {{ $gate }}.toml: {{ toJson $text }}
  {{- end }}
  {{- with $admission.caBundle }}
  # For Prometheus.
  ca.crt: {{ toJson . }}
  {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  selector: {{ $labels }}
  ports:
    - {name: gateway, port: 7480}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ $labels }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
spec:
  replicas: {{ $admission.replicas }}
  selector:
    matchLabels: {{ $labels }}
  template:
    {{- /* A gateway reads its policies when it starts. */}}
    {{- $annotations := dict "quorate.dev/gates" (toJson $admission.gates | sha256sum) }}
    metadata: {{- include "quorate.podMetadata" (dict "labels" $labels "pods" $pods "annotations" $annotations) | trim | nindent 6 }}
    spec:
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      imagePullSecrets: {{ toJson $cluster.imagePullSecrets }}
      {{- include "quorate.podSettings" (dict "root" . "labels" $labels "pods" $pods "placement" $admission "account" $name) | nindent 6 }}
      containers:
        - name: gateway
          image: {{ include "quorate.image" (dict "root" . "of" "cluster") }}
          {{- include "quorate.gatewayCommand" . | nindent 10 }}
          args:
            - gateway
            - --shutdown-delay=5s
            # An outage must be recognised well within the webhooks' timeout.
            - --timeout=5s
            - {{ printf "--endpoints=%s" (join "," $endpoints) | quote }}
            - --policy={{ $policy }}
            - --cacert=/etc/quorate/client/authority.crt
            - --api-key-file=/etc/quorate/key/api-key
            - --tls-cert=/etc/quorate/tls/tls.crt
            - --tls-key=/etc/quorate/tls/tls.key
            {{- range $gate, $_ := $admission.gates }}
            - --admission=/etc/quorate/gates/{{ $gate }}.toml
            {{- end }}
            {{- range $exempt }}
            - {{ printf "--admission-exempt=%s" . | quote }}
            {{- end }}
            {{- range $kind, $_ := $tokens }}
            - --admission-{{ $kind }}-file=/etc/quorate/{{ $kind }}/token
            {{- end }}
            {{- if $seed }}
            - --admission-webhooks={{ $namespace }}-{{ $name }}
            {{- end }}
            {{- range $admission.args }}
            - {{ quote . }}
            {{- end }}
          env:
            - {{ include "quorate.podAddresses" . }}
            {{- range $admission.env }}
            - {{ toJson . }}
            {{- end }}
            {{- range $pods.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: gateway, containerPort: 7480}
          livenessProbe: {httpGet: {scheme: HTTPS, path: /livez, port: gateway}, timeoutSeconds: 5, failureThreshold: 6}
          # Not /readyz: the webhook must stay reachable while the ledger is down, to allow what it has just allowed.
          readinessProbe: {httpGet: {scheme: HTTPS, path: /livez, port: gateway}, timeoutSeconds: 5, periodSeconds: 2}
          volumeMounts:
            - {name: home, mountPath: /var/lib/quorate}
            {{- range concat (list "client" "gates" "key" "tls") (keys $tokens | sortAlpha) }}
            - {name: {{ . }}, mountPath: /etc/quorate/{{ . -}} }
            {{- end }}
            {{- range $admission.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
            {{- range $pods.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
          resources: {{- toYaml $admission.resources | nindent 12 }}
          {{- include "quorate.containerSecurity" . | nindent 10 }}
      volumes:
        - {name: home, emptyDir: {}}
        - {name: client, configMap: {name: {{ $admission.clientConfigMapName | default (printf "%s-client" $release) | quote }}}}
        - {name: gates, configMap: {name: {{ $name }}}}
        - {name: key, secret: {secretName: {{ required "set admission.apiKeySecretName" $admission.apiKeySecretName | quote }}, defaultMode: 288}} # 0440
        - {name: tls, secret: {secretName: {{ $admission.tlsSecretName | default $name | quote }}, defaultMode: 288}}
        {{- range $kind, $secret := $tokens }}
        - {name: {{ $kind }}, secret: {secretName: {{ quote $secret }}, defaultMode: 288}}
        {{- end }}
        {{- range $admission.volumes }}
        - {{ toJson . }}
        {{- end }}
        {{- range $pods.volumes }}
        - {{ toJson . }}
        {{- end }}
{{ include "quorate.admissionWebhooks" (dict "name" $name "namespace" $namespace "authority" $authority "exempt" $exempt "seed" $seed "values" $admission) }}
{{- end }}
