{{- if and .Values.operator.install (ne .Values.mode "statefulset") }}
{{- $name := printf "%s-operator" .Release.Name }}
{{- $namespace := quote .Release.Namespace }}
{{- $labels := printf "{app.kubernetes.io/name: quorate-operator, app.kubernetes.io/instance: %q}" .Release.Name }}
{{- $role := ternary "ClusterRole" "Role" .Values.operator.allNamespaces }}
{{- $pods := .Values.operator.pods | default dict }}
{{- $account := $pods.serviceAccountName | default $name | quote }}
{{- if not $pods.serviceAccountName }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
---
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $role }}
metadata:
  name: {{ $name }}
rules:
  - {apiGroups: [quorate.dev], resources: [quorateclusters], verbs: [get, list, watch]}
  - {apiGroups: [quorate.dev], resources: [quoratebackups], verbs: [list, watch]}
  - {apiGroups: [quorate.dev], resources: [quoratescheduledbackups], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [quorate.dev], resources: [quorateclusters/status, quoratebackups/status, quoratescheduledbackups/status], verbs: [patch]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
  # It cannot delete a volume.
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list, create, patch]}
  # It cannot list Secrets.
  - {apiGroups: [""], resources: [secrets], verbs: [get, create, patch, delete]}
  - {apiGroups: [""], resources: [configmaps], verbs: [get, create, patch]}
  - {apiGroups: [""], resources: [services], verbs: [get, list, create, patch, delete]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list]}
  - {apiGroups: [apps], resources: [deployments], verbs: [get, create, patch, delete]}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [get, create, patch, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, create, patch]}
  - {apiGroups: [batch], resources: [jobs], verbs: [get, list, watch, create, delete]}
  - {apiGroups: [batch], resources: [cronjobs], verbs: [get, create, patch]}
  - {apiGroups: [cert-manager.io], resources: [certificates], verbs: [get, create, patch, delete]}
  - {apiGroups: [events.k8s.io], resources: [events], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $role }}Binding
metadata:
  name: {{ $name }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $role }}, name: {{ $name -}} }
subjects:
  - {kind: ServiceAccount, name: {{ $account }}, namespace: {{ $namespace -}} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-lease
  namespace: {{ $namespace }}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [quorate-operator], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-lease
  namespace: {{ $namespace }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-lease}
subjects:
  - {kind: ServiceAccount, name: {{ $account }}, namespace: {{ $namespace -}} }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
spec:
  replicas: {{ .Values.operator.replicas }}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata: {{- include "quorate.podMetadata" (dict "labels" $labels "pods" $pods) | trim | nindent 6 }}
    spec:
      imagePullSecrets: {{ toJson .Values.operator.imagePullSecrets }}
      {{- include "quorate.podSettings" (dict "root" . "labels" $labels "pods" $pods "placement" .Values.operator "account" $name) | nindent 6 }}
      containers:
        - name: operator
          image: {{ include "quorate.image" (dict "root" . "of" "operator") }}
          {{- if not .Values.operator.allNamespaces }}
          args: [--namespace, {{ $namespace }}]
          {{- end }}
          {{- with $pods.env }}
          env: {{ toJson . }}
          {{- end }}
          {{- with $pods.volumeMounts }}
          volumeMounts: {{ toJson . }}
          {{- end }}
          ports:
            - {name: http, containerPort: 8080}
          livenessProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 5, failureThreshold: 6}
          readinessProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 5, periodSeconds: 5}
          resources: {{- toYaml .Values.operator.resources | nindent 12 }}
          {{- include "quorate.containerSecurity" . | nindent 10 }}
      {{- with $pods.volumes }}
      volumes: {{ toJson . }}
      {{- end }}
{{- end }}
