{{- if eq .Values.mode "operator" }}
apiVersion: quorate.dev/v1alpha1
kind: QuorateCluster
metadata:
  name: {{ .Release.Name | quote }}
spec:
  origin: {{ required "set cluster.origin to a domain of yours and a path, such as ledger.example/prod" .Values.cluster.origin | quote }}
  version: {{ include "quorate.tag" (dict "root" . "of" "cluster") | quote }}
  {{- omit .Values.cluster "origin" "version" | toYaml | nindent 2 }}
  {{- if (.Values.gateway).enabled }}
  {{- if .Values.cluster.gateway }}
  {{- fail "set either gateway or cluster.gateway, not both" }}
  {{- end }}
  gateway: {{- omit .Values.gateway "enabled" | toYaml | nindent 4 }}
  {{- end }}
{{- end }}
