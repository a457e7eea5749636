{{- /* Refuses values that are valid, but would have no effect beside the others. values.schema.json checks names and types. */}}
{{- $mode := .Values.mode }}
{{- /* These have defaults, so they are present in every mode. */}}
{{- $taken := list "origin" "image" "version" "imagePullSecrets" "members" "storage" "resources" }}
{{- if eq $mode "statefulset" }}
{{- $taken = concat $taken (list "placement" "pods" "networkPolicy") }}
{{- end }}
{{- range $key, $value := .Values.cluster }}
{{- if and (ne $mode "operator") $value (not (has $key $taken)) }}
{{- fail (printf "cluster.%s has no effect in the mode %s: remove it, or set mode to operator" $key $mode) }}
{{- end }}
{{- end }}
{{- if (.Values.gateway).enabled }}
{{- if eq $mode "none" }}
{{- fail "gateway.enabled needs nodes in this release: set mode to operator or statefulset" }}
{{- end }}
{{- if not (or .Values.gateway.api .Values.gateway.console .Values.gateway.sigstore) }}
{{- fail "gateway: enable at least one of api, console and sigstore" }}
{{- end }}
{{- if eq (empty .Values.gateway.tlsSecretName) (not .Values.gateway.insecureHttp) }}
{{- fail "gateway: set either tlsSecretName or insecureHttp" }}
{{- end }}
{{- end }}
{{- if and (.Values.admission).enabled .Values.admission.caBundle (not .Values.admission.tlsSecretName) }}
{{- fail "admission.caBundle has no effect on the generated certificate: remove it, or set admission.tlsSecretName" }}
{{- end }}
{{- if (.Values.capture).enabled }}
{{- if eq $mode "none" }}
{{- fail "capture.enabled needs nodes in this release: set mode to operator or statefulset" }}
{{- end }}
{{- if not (or .Values.capture.tables .Values.capture.appendOnly) }}
{{- fail "capture: list at least one table in tables or appendOnly" }}
{{- end }}
{{- if regexMatch "://[^/@]*:[^/@]*@|[?&]password=" (.Values.capture.url | default "") }}
{{- fail "capture.url contains a password, which every reader of the Pod would see: remove it, and set capture.passwordSecretName" }}
{{- end }}
{{- end }}
