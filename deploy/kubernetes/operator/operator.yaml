# Written by deploy/kubernetes/render. Change the chart instead.
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quorate-operator
  namespace: "quorate-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-operator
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
kind: ClusterRoleBinding
metadata:
  name: quorate-operator
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quorate-operator}
subjects:
  - {kind: ServiceAccount, name: "quorate-operator", namespace: "quorate-system"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quorate-operator-lease
  namespace: "quorate-system"
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [quorate-operator], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quorate-operator-lease
  namespace: "quorate-system"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: quorate-operator-lease}
subjects:
  - {kind: ServiceAccount, name: "quorate-operator", namespace: "quorate-system"}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: quorate-operator
  namespace: "quorate-system"
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: quorate-operator, app.kubernetes.io/instance: "quorate"}
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: quorate
        app.kubernetes.io/name: quorate-operator
    spec:
      imagePullSecrets: []
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      serviceAccountName: "quorate-operator"
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: quorate-operator, app.kubernetes.io/instance: "quorate"}
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: quorate-operator, app.kubernetes.io/instance: "quorate"}
      containers:
        - name: operator
          image: "registry.example/quorate-operator:0.4.0"
          ports:
            - {name: http, containerPort: 8080}
          livenessProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 5, failureThreshold: 6}
          readinessProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 5, periodSeconds: 5}
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
