{{- $monitoring := .Values.monitoring | default dict }}
{{- $release := .Release.Name }}
{{- $namespace := .Release.Namespace }}
{{- with $monitoring.podMonitor }}
{{- if .enabled }}
{{- $values := $.Values }}
{{- /* The rules and dashboards expect one job for each cluster, and find an operator's cluster as the job NAMESPACE/NAME. */}}
{{- $monitors := dict }}
{{- $managed := dict "app.kubernetes.io/managed-by" "quorate-operator" }}
{{- $own := dict "app.kubernetes.io/instance" $release }}
{{- $hasOperator := and $values.operator.install (ne $values.mode "statefulset") }}
{{- if eq $values.mode "statefulset" }}
{{- $_ := set $monitors "nodes" (dict "labels" (merge (dict "app.kubernetes.io/name" "quorate") $own) "port" "http" "job" $release "size" $values.cluster.members) }}
{{- else if or $hasOperator (eq $values.mode "operator") }}
{{- $labels := merge (dict "app.kubernetes.io/component" "member") $managed (ternary dict (dict "quorate.dev/cluster" $release) $hasOperator) }}
{{- $_ := set $monitors "nodes" (dict "labels" $labels "port" "http" "everywhere" (and $hasOperator $values.operator.allNamespaces)) }}
{{- end }}
{{- if $hasOperator }}
{{- $_ := set $monitors "operator" (dict "labels" (merge (dict "app.kubernetes.io/name" "quorate-operator") $own) "port" "http") }}
{{- end }}
{{- $gateway := and (eq $values.mode "operator") $values.cluster.gateway }}
{{- if ($values.gateway).enabled }}
{{- $gateway = $values.gateway }}
{{- end }}
{{- $unverifiable := "set monitoring.podMonitor.tlsConfig, such as {ca: {secret: {name: %s, key: ca.crt}}}, so that Prometheus can verify the certificate of the %s" }}
{{- if $gateway }}
{{- $labels := merge (dict "app.kubernetes.io/name" "quorate-gateway") $own }}
{{- if eq $values.mode "operator" }}
{{- $labels = dict "app.kubernetes.io/component" "gateway" "quorate.dev/cluster" $release }}
{{- end }}
{{- if and $gateway.tlsSecretName (not .tlsConfig) }}
{{- fail (printf $unverifiable $gateway.tlsSecretName "gateway") }}
{{- end }}
{{- $_ := set $monitors "gateway" (dict "labels" $labels "port" "gateway" "tls" (and $gateway.tlsSecretName .tlsConfig)) }}
{{- end }}
{{- if ($values.admission).enabled }}
{{- $authority := dict "name" (printf "%s-admission" $release) "key" "ca.crt" }}
{{- $tls := .tlsConfig }}
{{- if not $values.admission.tlsSecretName }}
{{- $tls = dict "ca" (dict "secret" $authority) }}
{{- else if $values.admission.caBundle }}
{{- $tls = dict "ca" (dict "configMap" $authority) }}
{{- else if not $tls }}
{{- fail (printf $unverifiable $values.admission.tlsSecretName "webhook") }}
{{- end }}
{{- $labels := merge (dict "app.kubernetes.io/name" "quorate-admission") $own }}
{{- $_ := set $monitors "admission" (dict "labels" $labels "port" "gateway" "tls" $tls "token" (include "quorate.listingTokenSecret" $)) }}
{{- end }}
{{- if ($values.capture).enabled }}
{{- $_ := set $monitors "capture" (dict "labels" (merge (dict "app.kubernetes.io/name" "quorate-capture") $own) "port" "http") }}
{{- end }}
{{- $settings := . }}
{{- range $part, $monitor := $monitors }}
{{- $name := printf "%s-%s" $release $part }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ quote $namespace }}
  labels: {{ $monitoring.labels | default dict | toJson }}
spec:
  selector:
    matchLabels: {{ toJson .labels }}
  {{- if .everywhere }}
  namespaceSelector: {any: true}
  {{- end }}
  podMetricsEndpoints:
    - port: {{ .port }}
      interval: {{ $settings.interval | default "15s" }}
      {{- if eq $part "operator" }}
      # Otherwise Prometheus renames the label with the namespace of each resource to exported_namespace.
      honorLabels: true
      {{- end }}
      {{- with .tls }}
      scheme: https
      tlsConfig: {{ merge (deepCopy .) (dict "serverName" (printf "%s.%s.svc" $name $namespace)) | toJson }}
      {{- end }}
      {{- with .token }}
      # Without it, the metrics do not name the namespaces of flagged Pods.
      authorization: {credentials: {name: {{ quote . }}, key: token}}
      {{- end }}
      relabelings:
        # Unlike its address, a Pod's name stays the same when it is replaced.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
        {{- if and (eq $part "nodes") (not .job) }}
        - {action: replace, targetLabel: job, sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_label_quorate_dev_cluster], separator: /}
        {{- else }}
        - {action: replace, targetLabel: job, replacement: {{ printf "%s/%s" $namespace (.job | default $name) | quote -}} }
        {{- end }}
        {{- with .size }}
        - {action: replace, targetLabel: expected_nodes, replacement: {{ quote . -}} }
        {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if ($monitoring.prometheusRule).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ quote $release }}
  namespace: {{ quote $namespace }}
  labels: {{ $monitoring.labels | default dict | toJson }}
spec:
  {{- $hours := $monitoring.prometheusRule.backupMaxAgeHours | default 26 | int }}
  {{- $rules := .Files.Get "alerts.yml" }}
  {{- with $monitoring.prometheusRule.manualUrl }}
  {{- $rules = regexReplaceAllLiteral `runbook_url: "[^"]*/operations/` $rules (printf `runbook_url: "%s/operations/` (trimSuffix "/" .)) }}
  {{- end }}
  {{- $rules | replace "26 * 3600" (printf "%d * 3600" $hours) | replace "offset 26h" (printf "offset %dh" $hours) | trim | nindent 2 }}
{{- end }}
