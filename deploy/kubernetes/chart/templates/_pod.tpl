{{/* The image tag of "cluster" or "operator". */}}
{{- define "quorate.tag" -}}
{{- (get .root.Values .of).version | default .root.Chart.AppVersion }}
{{- end }}

{{/* The image of "cluster" or "operator". */}}
{{- define "quorate.image" -}}
{{ printf "%s:%s" (get .root.Values .of).image (include "quorate.tag" .) | quote }}
{{- end }}

{{/* The chart's labels and annotations of a Pod, with those in .pods. */}}
{{- define "quorate.podMetadata" -}}
{{- range $kind, $own := dict "labels" (fromYaml (printf "map: %s" .labels)).map "annotations" (.annotations | default dict) }}
{{- range $key, $value := get $.pods $kind | default dict }}
{{- if hasKey $own $key }}
{{- fail (printf "pods.%s: the chart sets %s itself, so remove it" $kind $key) }}
{{- end }}
{{- $_ := set $own $key $value }}
{{- end }}
{{- with $own }}
{{ $kind }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields of a Pod that come from .pods and .placement. It meets the restricted Pod Security Standard. */}}
{{- define "quorate.podSettings" -}}
{{- $ids := dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532 }}
{{- if kindIs "map" .pods.securityContext }}
{{- $ids = .pods.securityContext }}
{{- else if .root.Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- /* OpenShift assigns them from the namespace's range, and refuses others unless an administrator has granted them. */}}
{{- $ids = .granted | default dict }}
{{- end -}}
securityContext:
  runAsNonRoot: true
  {{- range $key := list "runAsUser" "runAsGroup" "fsGroup" }}
  {{- if not (kindIs "invalid" (index $ids $key)) }}
  {{ $key }}: {{ index $ids $key | int64 }}
  {{- end }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .pods.serviceAccountName | default .account }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with .pods.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .placement.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .placement.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- $spreadOver := list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
{{- if kindIs "slice" .placement.spreadOver }}
{{- $spreadOver = .placement.spreadOver }}
{{- end }}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      {{- range $spreadOver }}
      - weight: 100
        podAffinityTerm:
          topologyKey: {{ . }}
          labelSelector:
            matchLabels: {{ $.labels }}
      {{- end }}
    {{- with .placement.neverShare }}
    requiredDuringSchedulingIgnoredDuringExecution:
      {{- range . }}
      - topologyKey: {{ . }}
        labelSelector:
          matchLabels: {{ $.labels }}
      {{- end }}
    {{- end }}
{{- end }}

{{- define "quorate.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* Runs `quorate` with a gateway's args. It listens on [::], which includes IPv4, only if the Pod has an IPv6 address, because
a machine may have IPv6 disabled. */}}
{{- define "quorate.gatewayCommand" -}}
command:
  - sh
  - -euc
  - |
    case "$POD_IPS" in *:*) any='[::]' ;; *) any=0.0.0.0 ;; esac
    exec quorate "$@" "--listen=$any:7480"
  - sh
{{- end }}

{{- define "quorate.podAddresses" -}}
{name: POD_IPS, valueFrom: {fieldRef: {fieldPath: status.podIPs}}}
{{- end }}
