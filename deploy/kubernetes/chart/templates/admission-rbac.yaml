{{- if (.Values.admission).enabled }}
{{- $name := printf "%s-admission" .Release.Name }}
{{- $global := printf "%s-%s" .Release.Namespace $name }}
{{- $account := (.Values.admission.pods).serviceAccountName }}
{{- $subjects := printf "[{kind: ServiceAccount, name: %q, namespace: %q}]" ($account | default $name) .Release.Namespace }}
{{- /* Release 0.3.0 granted every Secret by default. Withdrawing that unasked would stop every new Pod with a private image. */}}
{{- if and .Release.IsUpgrade (not (kindIs "map" .Values.admission.pullSecrets)) (not .Values.admission.pullSecretNamespaces) }}
{{- if lookup "rbac.authorization.k8s.io/v1" "ClusterRoleBinding" "" (printf "%s-pull-secrets" $global) }}
{{- fail "the webhook may no longer read every Secret: list the pull secrets in admission.pullSecrets, or set it to {} if no image needs one" }}
{{- end }}
{{- end }}
{{- if not $account }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
---
{{- end }}
# It can neither change nor evict a Pod.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $global }}
rules:
  - {apiGroups: [""], resources: [pods, namespaces], verbs: [list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
  # A request to scale a workload does not contain its images.
  - {apiGroups: [""], resources: [replicationcontrollers], verbs: [get]}
  - {apiGroups: [apps], resources: [deployments, replicasets, statefulsets], verbs: [get]}
  {{- if not .Values.admission.tokenSecretName }}
  # Their paths are the API server's credentials.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    resourceNames: [{{ quote $global }}]
    verbs: [get]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $global }}
subjects: {{ $subjects }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $global }}}
{{- range $namespace, $names := .Values.admission.pullSecrets }}
{{- /* To Kubernetes, a rule without names covers every Secret. */}}
{{- if not $names }}
{{- fail (printf "admission.pullSecrets.%s is empty: list the names of its pull secrets, or remove it" $namespace) }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $global }}-named-pull-secrets
  namespace: {{ quote $namespace }}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: {{ toJson $names }}, verbs: [get]}
  - {apiGroups: [""], resources: [serviceaccounts], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $global }}-named-pull-secrets
  namespace: {{ quote $namespace }}
subjects: {{ $subjects }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $global }}-named-pull-secrets}
{{- end }}
{{- with .Values.admission.pullSecretNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $global }}-pull-secrets
rules:
  - {apiGroups: [""], resources: [secrets, serviceaccounts], verbs: [get]}
{{- range uniq . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $global }}-pull-secrets
  namespace: {{ quote . }}
subjects: {{ $subjects }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $global }}-pull-secrets}
{{- end }}
{{- end }}
{{- end }}
