{{/* Replaces .Values with a copy that lacks the values to be ignored, and sets .valueWarnings for NOTES.txt. Values files that
worked before the chart had these checks must still install, so a finding is an error only with strictValues, or if such a file
cannot have caused it. Every template calls this first, because Helm does not specify the order in which it renders them. */}}
{{- define "quorate.checkValues" -}}
{{- if not (hasKey . "valueWarnings") }}
{{- $values := deepCopy .Values }}
{{- $schema := .Files.Get "values.strict.json" | mustFromJson }}
{{- $report := dict "strict" $values.strictValues "errors" list "warnings" list }}
{{- $check := dict "report" $report "definitions" $schema.definitions "invalid" "ignore" }}

{{- /* A file may have these keys for another purpose. It configures the component only if it also has the required settings. */}}
{{- $enabled := dict }}
{{- range $name := list "gateway" "admission" }}
{{- $section := get $values $name }}
{{- if and (kindIs "map" $section) (kindIs "bool" $section.enabled) $section.enabled }}
{{- $problem := "" }}
{{- if eq $name "admission" }}
{{- if not (or $section.gates $section.apiKeySecretName) }}
{{- $problem = "needs a policy: define at least one policy in gates and set apiKeySecretName" }}
{{- end }}
{{- else if eq $values.mode "none" }}
{{- $problem = "needs nodes in this release: set mode to operator or statefulset" }}
{{- else if not (or $section.tlsSecretName $section.insecureHttp) }}
{{- $problem = "needs a choice of protocol: set either tlsSecretName or insecureHttp" }}
{{- end }}
{{- if $problem }}
{{- include "quorate.report" (dict "report" $report "text" (printf "%s.enabled %s, or remove it." $name $problem) "effect" "This component is not installed.") }}
{{- $_ := set $section "enabled" false }}
{{- else }}
{{- $_ := set $enabled $name true }}
{{- end }}
{{- end }}
{{- end }}

{{- $spec := dict }}
{{- range splitList "\n---\n" (.Files.Get "crds/quorate.yaml") }}
{{- $definition := fromYaml . }}
{{- if eq (dig "spec" "names" "kind" "" $definition) "QuorateCluster" }}
{{- $spec = (first $definition.spec.versions).schema.openAPIV3Schema.properties.spec }}
{{- end }}
{{- end }}
{{- if and (eq $values.mode "statefulset") (kindIs "map" $values.cluster) }}
{{- $taken := list "origin" "image" "version" "imagePullSecrets" "members" "storage" "resources" "placement" "pods" "networkPolicy" }}
{{- range $key, $value := $values.cluster }}
{{- if and $value (hasKey $spec.properties $key) (not (has $key $taken)) }}
{{- $text := printf "cluster.%s needs the operator, and has no effect on a StatefulSet: remove it, or set mode to operator." $key }}
{{- include "quorate.report" (dict "report" $report "text" $text) }}
{{- $_ := unset $values.cluster $key }}
{{- end }}
{{- end }}
{{- end }}

{{- if not (kindIs "map" $values.operator) }}
{{- fail "operator must be an object: to install no operator, set operator.install to false" }}
{{- end }}
{{- $used := dict "cluster" (or (ne $values.mode "none") $enabled.admission) "operator" (and $values.operator.install (ne $values.mode "statefulset")) }}
{{- $sections := dict }}
{{- range $name, $isUsed := $used }}
{{- $_ := set $sections $name (dict "unused" (not $isUsed)) }}
{{- end }}
{{- /* The API server would refuse an invalid field of a QuorateCluster. */}}
{{- if eq $values.mode "operator" }}
{{- $_ := set $sections.cluster "invalid" "refuse" }}
{{- end }}
{{- range $name, $_ := $enabled }}
{{- $_ := set $sections $name (dict "invalid" "refuse" "refuseUnknown" true) }}
{{- end }}
{{- include "quorate.checkObject" (dict "check" $check "sections" $sections "path" "" "value" $values "schema" $schema) }}
{{- include "quorate.checkFields" (dict "report" $report "path" "cluster" "value" $values.cluster "schema" $spec) }}

{{- /* YAML reads 1.10 as 1.1 and 1.0 as 1, so only --set can pass a number unchanged. From a million on, it has an exponent. */}}
{{- range $name, $isUsed := $used }}
{{- $version := and $isUsed (get $values $name | default dict).version }}
{{- if and $isUsed (or (kindIs "float64" $version) (and $version (not (kindIs "string" $version)))) }}
{{- $tag := $version | default $.Chart.AppVersion | toString }}
{{- $isTag := regexMatch "^\\w[\\w.-]*$" $tag }}
{{- if kindIs "float64" $version }}
{{- $text := printf "%s.version was read as the number %v, which may not be the tag that you wrote: put it in quotes." $name $version }}
{{- include "quorate.report" (dict "report" $report "text" $text "refuse" (not $isTag) "effect" (printf "The chart uses the tag %q." $tag)) }}
{{- else if not $isTag }}
{{- include "quorate.report" (dict "report" $report "text" (printf "%s.version is not an image tag: write the tag in quotes." $name) "refuse" true) }}
{{- end }}
{{- end }}
{{- end }}

{{- with $report.errors }}
{{- fail (join "\n" .) }}
{{- end }}
{{- $_ := set . "Values" $values }}
{{- $_ := set . "valueWarnings" $report.warnings }}
{{- end }}
{{- end }}

{{/* Records .text as an error, or as a warning that also states the .effect. */}}
{{- define "quorate.report" -}}
{{- if or .refuse .report.strict }}
{{- $_ := set .report "errors" (append .report.errors .text) }}
{{- else }}
{{- $_ := set .report "warnings" (append .report.warnings (printf "%s %s" .text (.effect | default "It is ignored."))) }}
{{- end }}
{{- end }}

{{/* Reports and removes the unknown .key of the object .value. */}}
{{- define "quorate.reportUnknown" -}}
{{- $known := printf "%s has the fields %s" (.path | default "the chart") (keys .schema.properties | sortAlpha | join ", ") }}
{{- $text := printf "%s is unknown: correct or remove it (%s)." (ternary .key (printf "%s.%s" .path .key) (empty .path)) $known }}
{{- include "quorate.report" (dict "report" .report "text" $text "refuse" .refuse) }}
{{- $_ := unset .value .key }}
{{- end }}

{{/* Checks an object against its part of values.strict.json. There, x-invalid says what happens to an invalid value at or below a key:
  ignore  The default. Charts without these checks did not read the key.
  keep    They used the value as it was, which can work.
  refuse  It has never worked, unless the release does not use the section.
.sections overrides .check for some keys. */}}
{{- define "quorate.checkObject" -}}
{{- range $key, $value := .value }}
{{- $schema := get ($.schema.properties | default dict) $key }}
{{- range $pattern, $matching := $.schema.patternProperties }}
{{- if regexMatch $pattern $key }}
{{- $schema = $matching }}
{{- end }}
{{- end }}
{{- if not $schema }}
{{- $schema = $.schema.additionalProperties }}
{{- end }}
{{- if kindIs "map" $schema }}
{{- with get $schema "$ref" }}
{{- $schema = merge (dict) $schema (get $.check.definitions (base .)) }}
{{- end }}
{{- $check := dict }}
{{- range $layer := list $.check (get ($.sections | default dict) $key | default dict) }}
{{- range $name, $setting := $layer }}
{{- $_ := set $check $name $setting }}
{{- end }}
{{- end }}
{{- $_ := set $check "invalid" (get $schema "x-invalid" | default $check.invalid) }}
{{- $path := ternary $key (printf "%s.%s" $.path $key) (empty $.path) }}
{{- $expected := include "quorate.expected" (dict "value" $value "schema" $schema) }}
{{- if $expected }}
{{- /* The message omits the value, which may be a secret. */}}
{{- $finding := dict "report" $check.report "text" (printf "%s must be %s: correct or remove it." $path $expected) }}
{{- if eq $check.invalid "keep" }}
{{- $_ := set $finding "effect" (get $schema "x-hint" | default "It is used as it is.") }}
{{- else }}
{{- $_ := set $finding "refuse" (and (eq $check.invalid "refuse") (not $check.unused) (not (kindIs "invalid" $value))) }}
{{- $_ := unset $.value $key }}
{{- end }}
{{- include "quorate.report" $finding }}
{{- else if kindIs "map" $value }}
{{- include "quorate.checkObject" (dict "check" $check "path" $path "value" $value "schema" $schema) }}
{{- end }}
{{- else if kindIs "bool" $schema }}
{{- include "quorate.reportUnknown" (dict "report" $.check.report "refuse" $.check.refuseUnknown "path" $.path "key" $key "value" $.value "schema" $.schema) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Prints what .schema expects if .value violates its type, minimum, pattern or items. Otherwise it prints nothing. */}}
{{- define "quorate.expected" -}}
{{- with .schema.type }}
{{- $types := ternary . (list .) (kindIs "slice" .) }}
{{- $type := get (dict "invalid" "null" "bool" "boolean" "string" "string" "slice" "array" "map" "object") (kindOf $.value) | default "number" }}
{{- $isInteger := and (eq $type "number") (eq (floor $.value) (float64 $.value)) }}
{{- if not (or (has $type $types) (and $isInteger (has "integer" $types))) }}
{{- printf "of type %s" (without $types "null" | join " or ") }}
{{- else if and (eq $type "number") (hasKey $.schema "minimum") (lt (float64 $.value) (float64 $.schema.minimum)) }}
{{- printf "at least %v" $.schema.minimum }}
{{- else if and (eq $type "string") $.schema.pattern (not (regexMatch $.schema.pattern $.value)) }}
{{- printf "of the form %s" $.schema.pattern }}
{{- else if and (eq $type "array") $.schema.items }}
{{- $expected := "" }}
{{- range $item := $.value }}
{{- $expected = $expected | default (include "quorate.expected" (dict "value" $item "schema" $.schema.items)) }}
{{- end }}
{{- with $expected }}
{{- printf "an array whose items are %s" . }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Reports and removes fields that a CustomResourceDefinition's schema lacks. The API server drops or refuses them, depending on how
they are applied. */}}
{{- define "quorate.checkFields" -}}
{{- if and (kindIs "map" .value) .schema.properties (not (get .schema "x-kubernetes-preserve-unknown-fields")) }}
{{- range $key, $value := .value }}
{{- if hasKey $.schema.properties $key }}
{{- include "quorate.checkFields" (dict "report" $.report "path" (printf "%s.%s" $.path $key) "value" $value "schema" (get $.schema.properties $key)) }}
{{- else }}
{{- include "quorate.reportUnknown" (dict "report" $.report "path" $.path "key" $key "value" $.value "schema" $.schema) }}
{{- end }}
{{- end }}
{{- else if and (kindIs "slice" .value) .schema.items }}
{{- range $index, $item := .value }}
{{- include "quorate.checkFields" (dict "report" $.report "path" (printf "%s[%d]" $.path $index) "value" $item "schema" $.schema.items) }}
{{- end }}
{{- end }}
{{- end }}
