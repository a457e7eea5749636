{{/* The webhook configurations. A namespace with the break-glass label gets webhooks whose failure is ignored.

The API server abandons a request after 34 seconds, whatever the failure policies say. It calls the mutating webhook up to twice, and
then one of the validating webhooks, so no request waits longer than 5 + 5 + 15 seconds. That leaves time for other webhooks.

With a .seed, each path ends with a scope, which says whose pull secrets a call may use, and a token. The API server shows the URL of an
enforcing webhook to the user whose request it fails, so its scope is at most that user's namespace. It hides the failures of the others. */}}
{{- define "quorate.admissionWebhooks" -}}
{{- $gates := keys .values.gates | sortAlpha }}
{{- $changed := include "quorate.specificationChanges" . }}
{{- $size := dict }}
{{- range list "object" "oldObject" }}
{{- $_ := set $size . (include "quorate.workloadSize" .) }}
{{- end }}
{{- $down := printf "(request.operation == 'UPDATE' && %s < %s)" $size.object $size.oldObject }}
{{- /* Scaling and relabelling must work while the webhook is down. That is safe, because a Pod is checked when it is created. */}}
{{- $checked := printf "%s && !%s" $changed $down }}
{{- /* This has the rest of the changes, and warns about scaling up. Nobody would read a warning to a ReplicaSet's controller. */}}
{{- $owned := "(request.kind.kind == 'ReplicaSet' && has(object.metadata.ownerReferences))" }}
{{- $scaled := printf "request.kind.kind != 'Scale' && %s ? %s : %s > %s && !%s" $changed $down $size.object $size.oldObject $owned }}
{{- $granted := list }}
{{- if .seed }}
{{- $granted = concat (keys (.values.pullSecrets | default dict)) (.values.pullSecretNamespaces | default list) | uniq | sortAlpha }}
{{- end }}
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
  {{- /* In report mode, not even a failure of the webhook stops a workload. */}}
  {{- $isReport := regexMatch "(?m)^\\s*mode\\s*=\\s*[\"']report[\"']" (get $.values.gates $gate) }}
  {{- if eq $kind "Validating" }}
  {{- range $step := list "check" "break-glass" }}
  {{- $override := dict "key" "quorate.dev/break-glass" "operator" (ternary "DoesNotExist" "Exists" (eq $step "check")) }}
  {{- $webhook := merge (dict "gate" $gate "step" $step "labels" (list $selected $override)) $ }}
  {{- $enforces := and (eq $step "check") (not $isReport) }}
  {{- $check := merge (dict "enforces" $enforces "seconds" (ternary 15 10 $enforces) "condition" $checked) $webhook }}
  {{- include "quorate.webhook" (merge (dict "except" (ternary $granted list $enforces)) $check) | nindent 2 }}
  {{- range ternary $granted list $enforces }}
  {{- include "quorate.webhook" (merge (dict "only" .) $check) | nindent 2 }}
  {{- end }}
  {{- include "quorate.webhook" (merge (dict "scaling" true "seconds" 3 "condition" $scaled) $webhook) | nindent 2 }}
  {{- end }}
  {{- else if not $isReport }}
  {{- /* If pinning fails, the validating webhook refuses the Pod and says why. */}}
  {{- include "quorate.webhook" (merge (dict "gate" $gate "step" "pin" "labels" (list $selected) "seconds" 5 "condition" $changed) $) | nindent 2 }}
    reinvocationPolicy: IfNeeded
  {{- end }}
  {{- end }}
  {{- if eq $kind "Validating" }}
  {{- /* A mistyped label must not switch the gate off. No gate has this name, so the call fails. */}}
  {{- $other := list (dict "key" "quorate.dev/gate" "operator" "Exists") (dict "key" "quorate.dev/gate" "operator" "NotIn" "values" $gates) }}
  {{- $webhook := dict "gate" "the-label-of-the-namespace-names-no-defined-gate" "step" "check" "labels" $other }}
  {{- include "quorate.webhook" (merge (dict "enforces" true "seconds" 15 "condition" $checked) $webhook $) | nindent 2 }}
  {{- end }}
{{- end }}
{{- end }}

{{/* CEL: whether a request creates or changes the specification of a Pod. */}}
{{- define "quorate.specificationChanges" -}}
(request.operation == 'CREATE' ||
(has(object.spec.template) && has(oldObject.spec.template) ? object.spec.template != oldObject.spec.template :
has(object.spec.jobTemplate) ? object.spec.jobTemplate != oldObject.spec.jobTemplate : object.spec != oldObject.spec))
{{- end }}

{{/* CEL: the number of Pods that the named object asks for. The gateway computes the same in review.rs. */}}
{{- define "quorate.workloadSize" -}}
(has({{ . }}.spec.suspend) && {{ . }}.spec.suspend ? 0 : has({{ . }}.spec.replicas) ? {{ . }}.spec.replicas :
has({{ . }}.spec.parallelism) ? {{ . }}.spec.parallelism : request.kind.kind == 'Scale' ? 0 : 1)
{{- end }}

{{/* The name of the Secret with the token for the listing of Pods. */}}
{{- define "quorate.listingTokenSecret" -}}
{{ .Values.admission.listingTokenSecretName | default (printf "%s-admission-listing-token" .Release.Name) }}
{{- end }}

{{/* One webhook, for .only one namespace, or for all .except some. */}}
{{- define "quorate.webhook" -}}
{{- $path := printf "/admission/%s/%s" .gate .step }}
{{- if .seed }}
{{- $path = printf "%s/%s" $path (ternary (.only | default "no.namespace") "all.namespaces" (.enforces | default false)) }}
{{- /* The seed comes last, so that no token can be extended into another. */}}
{{- $path = printf "%s/%s" $path (printf "%s %s" $path .seed | sha256sum) }}
{{- end }}
{{- $selector := append .labels (dict "key" "kubernetes.io/metadata.name" "operator" "NotIn" "values" (concat .exempt (.except | default list))) }}
{{- with .only }}
{{- $selector = append $selector (dict "key" "kubernetes.io/metadata.name" "operator" "In" "values" (list .)) }}
{{- end -}}
- name: {{ with .only }}{{ . }}.namespace.{{ end }}{{ if .scaling }}scaling.{{ end }}{{ .step }}.{{ .gate }}.quorate.dev
  admissionReviewVersions: [v1]
  sideEffects: NoneOnDryRun
  timeoutSeconds: {{ .seconds }}
  failurePolicy: {{ if .enforces }}Fail{{ else }}Ignore{{ end }}
  clientConfig:
    service: {name: {{ .name }}, namespace: {{ quote .namespace }}, port: 7480, path: {{ $path -}} }
    {{- with .authority }}
    caBundle: {{ . }}
    {{- end }}
  namespaceSelector:
    matchExpressions: {{ toJson $selector }}
  rules:
    {{- if .scaling }}
    - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [replicationcontrollers, replicationcontrollers/scale]}
    - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [deployments, replicasets, statefulsets]}
    - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [deployments/scale, replicasets/scale, statefulsets/scale]}
    - {apiGroups: [batch], apiVersions: [v1], operations: [UPDATE], resources: [jobs, cronjobs]}
    {{- else }}
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods, pods/ephemeralcontainers, replicationcontrollers]}
    - {apiGroups: [apps], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [deployments, replicasets, statefulsets, daemonsets]}
    - {apiGroups: [batch], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [jobs, cronjobs]}
    {{- end }}
  matchConditions:
    - name: {{ if .scaling }}the-workload-is-scaled{{ else }}the-pod-specification-is-new{{ end }}
      expression: {{ replace "\n" " " .condition | quote }}
{{- end }}
