{{/*
Refuses a number wherever text is expected in `.value`, which is the part of the values at `.path`. YAML reads an unquoted address
or key as a number. No message shows the number, because it may be the start of a key.
*/}}
{{- define "ollin.requireText" -}}
{{- if or (kindIs "map" .value) (kindIs "slice" .value) }}
  {{- range $key, $value := .value }}
    {{- if ne (toString $key) "tolerationSeconds" }}
      {{- include "ollin.requireText" (dict "path" (printf "%s.%v" $.path $key) "value" $value) }}
    {{- end }}
  {{- end }}
{{- else if has (kindOf .value) (list "float64" "int64" "bool") }}
  {{- $kind := ternary "a boolean" "a number" (kindIs "bool" .value) }}
  {{- fail (printf "%s was read as %s: put its value in quotes, or give it with --set-string" .path $kind) }}
{{- end }}
{{- end }}

{{/* Refuses the values that YAML has changed. The schema lets them pass, because its messages cannot name a remedy. */}}
{{- define "ollin.checkQuoting" -}}
{{- $values := omit .Values "extraVolumes" "extraVolumeMounts" "extraEnv" "extraContainers" "supplementalGroups" "update" "eviction" }}
{{- range $name, $value := omit $values "global" "replicas" "settings" "signing" "monitoring" "p2p" "resources" "networkPolicy" }}
  {{- include "ollin.requireText" (dict "path" $name "value" $value) }}
{{- end }}
{{- include "ollin.requireText" (dict "path" "networkPolicy.nodes" "value" ((.Values.networkPolicy).nodes | default list)) }}
{{- $declared := .Files.Get "settings.yaml" | fromYaml }}
{{- range $name, $value := .Values.settings }}
  {{- if kindIs "slice" $value }}
    {{- fail (printf "settings.%s was read as a list: put its value in quotes, and write several items as \"first,second\"" $name) }}
  {{- else if and (kindIs "bool" $value) (ne (dig $name "form" "Switch" $declared) "Switch") }}
    {{- /* YAML reads `off` and `no` as false. */}}
    {{- include "ollin.requireText" (dict "path" (print "settings." $name) "value" $value) }}
  {{- else if has (kindOf $value) (list "float64" "int64") }}
    {{- /* A large number has lost its last digits, and a very small one would be written with an exponent. */}}
    {{- $isChanged := and (kindIs "float64" $value) (regexMatch "^-?[0-9]{16}|e" (toJson $value)) }}
    {{- if or $isChanged (not (dig $name "takesNumber" true $declared)) }}
      {{- include "ollin.requireText" (dict "path" (print "settings." $name) "value" $value) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Gives a line for each key that is a number. It is only a warning, because Helm does not tell whether a key had quotes. */}}
{{- define "ollin.numericKeys" -}}
{{- range $name, $map := pick .Values "podAnnotations" "podLabels" "nodeSelector" }}
  {{- range $key, $_ := $map }}
    {{- if regexMatch "^[0-9]+$|^[0-9.]+e[+][0-9]+$" $key }}
      {{- printf "%s has the key %s: if YAML made this number of an address, put the key in quotes\n" $name $key }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Gives a line for each list setting whose value YAML read as a number. It is only a warning, because most numbers stay as written. */}}
{{- define "ollin.numericLists" -}}
{{- $declared := .Files.Get "settings.yaml" | fromYaml }}
{{- range $name, $value := .Values.settings }}
  {{- if and (kindIs "float64" $value) (eq (dig $name "form" "" $declared) "List") }}
    {{- printf "settings.%s was read as a number, which changes a value such as 0123: put its value in quotes\n" $name }}
  {{- end }}
{{- end }}
{{- end }}
