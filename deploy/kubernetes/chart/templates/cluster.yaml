{{- if eq .Values.mode "operator" }}
apiVersion: quorate.dev/v1alpha1
kind: QuorateCluster
metadata:
  name: {{ .Release.Name | quote }}
spec:
  origin: {{ required "set cluster.origin to a domain of yours and a path, such as ledger.example/prod" .Values.cluster.origin | quote }}
  version: {{ include "quorate.tag" (dict "root" . "of" "cluster") | quote }}
  {{- if not (hasKey .Values.cluster "hardened") }}
  {{- /* Stated, because an operator of release 0.3.0 hardens only on request. It is permanent, so an upgrade keeps what is there. */}}
  {{- $existing := dict }}
  {{- if .Release.IsUpgrade }}
  {{- $existing = lookup "quorate.dev/v1alpha1" "QuorateCluster" .Release.Namespace .Release.Name }}
  {{- end }}
  {{- if or (not $existing) $existing.spec.hardened }}
  hardened: true
  {{- end }}
  {{- end }}
  {{- omit .Values.cluster "origin" "version" | toYaml | nindent 2 }}
  {{- if (.Values.gateway).enabled }}
  {{- if .Values.cluster.gateway }}
  {{- fail "set either gateway or cluster.gateway, not both" }}
  {{- end }}
  gateway: {{- omit .Values.gateway "enabled" | toYaml | nindent 4 }}
  {{- end }}
{{- end }}
