{{/* Refuses values that would have no effect. values.schema.json checks the rest. */}}
{{- define "quorate.checkValues" -}}
{{- $cluster := .Values.cluster | default dict }}
{{- range splitList "\n---\n" (.Files.Get "crds/quorate.yaml") }}
{{- $definition := fromYaml . }}
{{- if eq (dig "spec" "names" "kind" "" $definition) "QuorateCluster" }}
{{- $schema := (first $definition.spec.versions).schema.openAPIV3Schema.properties.spec }}
{{- include "quorate.checkFields" (dict "path" "cluster" "value" $cluster "schema" $schema) }}
{{- end }}
{{- end }}
{{- if eq .Values.mode "statefulset" }}
{{- $taken := list "origin" "image" "version" "imagePullSecrets" "members" "storage" "resources" "placement" "pods" "networkPolicy" }}
{{- range $key, $value := $cluster }}
{{- if and $value (not (has $key $taken)) }}
{{- fail (printf "cluster.%s needs the operator, and has no effect on a StatefulSet: remove it, or set mode to operator" $key) }}
{{- end }}
{{- end }}
{{- end }}
{{- if and (eq .Values.mode "none") (.Values.gateway).enabled }}
{{- fail "gateway.enabled needs nodes in this release: set mode to operator or statefulset" }}
{{- end }}
{{- end }}

{{/* Refuses fields that a CustomResourceDefinition's schema lacks. The API server may drop them with only a warning. */}}
{{- define "quorate.checkFields" -}}
{{- if and (kindIs "map" .value) .schema.properties (not (get .schema "x-kubernetes-preserve-unknown-fields")) }}
{{- range $key, $value := .value }}
{{- if hasKey $.schema.properties $key }}
{{- include "quorate.checkFields" (dict "path" (printf "%s.%s" $.path $key) "value" $value "schema" (get $.schema.properties $key)) }}
{{- else }}
{{- fail (printf "%s.%s is unknown: %s has the fields %s" $.path $key $.path (keys $.schema.properties | sortAlpha | join ", ")) }}
{{- end }}
{{- end }}
{{- else if and (kindIs "slice" .value) .schema.items }}
{{- range $index, $item := .value }}
{{- include "quorate.checkFields" (dict "path" (printf "%s[%d]" $.path $index) "value" $item "schema" $.schema.items) }}
{{- end }}
{{- end }}
{{- end }}
