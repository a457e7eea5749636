{{/* The webhook configurations. A namespace with the break-glass label gets webhooks whose failure is ignored. */}}
{{- define "quorate.admissionWebhooks" -}}
{{- $gates := keys .values.gates | sortAlpha }}
{{- range $kind := list "Mutating" "Validating" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: {{ $kind }}WebhookConfiguration
metadata:
  name: {{ $.namespace }}-{{ $.name }}
  annotations: {{ toJson $.values.webhookAnnotations }}
webhooks:
  {{- range $gate := $gates }}
  {{- $selected := dict "key" "quorate.dev/gate" "operator" "In" "values" (list $gate) }}
  {{- $normal := list $selected (dict "key" "quorate.dev/break-glass" "operator" "DoesNotExist") }}
  {{- $overridden := list $selected (dict "key" "quorate.dev/break-glass" "operator" "Exists") }}
  {{- /* In report mode, not even a failure of the webhook stops a workload. */}}
  {{- $isReport := regexMatch "(?m)^\\s*mode\\s*=\\s*[\"']report[\"']" (get $.values.gates $gate) }}
  {{- if eq $kind "Mutating" }}
  {{- /* If pinning fails, the validating webhook refuses the Pod and says why. */}}
  {{- include "quorate.webhook" (merge (dict "gate" $gate "step" "pin" "failure" "Ignore" "labels" (list $selected)) $) | nindent 2 }}
    reinvocationPolicy: IfNeeded
  {{- else }}
  {{- include "quorate.webhook" (merge (dict "gate" $gate "step" "check" "failure" (ternary "Ignore" "Fail" $isReport) "labels" $normal) $) | nindent 2 }}
  {{- include "quorate.webhook" (merge (dict "gate" $gate "step" "break-glass" "failure" "Ignore" "labels" $overridden) $) | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- if eq $kind "Validating" }}
  {{- /* A mistyped label must not switch the gate off. No gate has this name, so the call fails. */}}
  {{- $other := list (dict "key" "quorate.dev/gate" "operator" "Exists") (dict "key" "quorate.dev/gate" "operator" "NotIn" "values" $gates) }}
  {{- include "quorate.webhook" (merge (dict "gate" "the-label-of-the-namespace-names-no-defined-gate" "step" "check" "failure" "Fail" "labels" $other) $) | nindent 2 }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "quorate.webhook" -}}
- name: {{ .step }}.{{ .gate }}.quorate.dev
  admissionReviewVersions: [v1]
  sideEffects: None
  timeoutSeconds: 25
  failurePolicy: {{ .failure }}
  clientConfig:
    service: {name: {{ .name }}, namespace: {{ quote .namespace }}, port: 7480, path: /admission/{{ .gate }}/{{ .step -}} }
    {{- with .authority }}
    caBundle: {{ . }}
    {{- end }}
  namespaceSelector:
    matchExpressions: {{ append .labels (dict "key" "kubernetes.io/metadata.name" "operator" "NotIn" "values" .exempt) | toJson }}
  rules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods, pods/ephemeralcontainers, replicationcontrollers]}
    - {apiGroups: [apps], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [deployments, replicasets, statefulsets, daemonsets]}
    - {apiGroups: [batch], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [jobs, cronjobs]}
  # Scaling, relabelling and removing finalizers must work even while the webhook is down.
  matchConditions:
    - name: the-pod-specification-is-new
      expression: >-
        request.operation == 'CREATE' ||
        (has(object.spec.template) && has(oldObject.spec.template) ? object.spec.template != oldObject.spec.template :
        has(object.spec.jobTemplate) ? object.spec.jobTemplate != oldObject.spec.jobTemplate : object.spec != oldObject.spec)
{{- end }}
