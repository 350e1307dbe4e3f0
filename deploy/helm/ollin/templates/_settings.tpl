{{/*
Checks the settings that all pods share, by the nature that settings.yaml declares for each. It refuses a value that belongs to one
replica, and gives a line for each warning. Helm can read the Secret only if it is connected to Kubernetes.
*/}}
{{- define "ollin.checkSettings" -}}
{{- $declared := .Files.Get "settings.yaml" | fromYaml }}
{{- $_ := set $declared "OLLIN_CONFIG" (dict "nature" "InputFile" "default" "") }}
{{- range .Values.extraEnv }}
  {{- if hasKey $declared .name }}
    {{- fail (printf "extraEnv has %s, which is one of Ollin's own settings: move it to settings" .name) }}
  {{- end }}
{{- end }}
{{- $secret := include "ollin.settingsSecret" . }}
{{- $given := dict }}
{{- range $name, $value := (lookup "v1" "Secret" .Release.Namespace $secret).data }}
  {{- $_ := set $given $name (dict "subject" (printf "%s in the Secret %s" $name $secret) "value" (b64dec $value)) }}
{{- end }}
{{- range $name, $value := .Values.settings }}
  {{- $_ := set $given $name (dict "subject" (print "settings." $name) "value" (toString $value)) }}
{{- end }}
{{- $fixed := include "ollin.fixedSettings" . | fromYaml }}
{{- range $name, $entry := omit $given "OLLIN_REPLICA_ID" }}
  {{- $setting := get $declared $name }}
  {{- $value := trim $entry.value | trimAll "\"'" }}
  {{- /* Drop-in replicas ignore the p2p settings, which may have been copied from an official node. */}}
  {{- $isIgnored := and $setting (eq $.Values.use "signing") (hasPrefix "p2p." $setting.key) }}
  {{- if and $setting $value (not $isIgnored) (not (hasKey $fixed $name)) (ne $value $setting.default) }}
    {{- /* A nature for which there is no template below is an error. */}}
    {{- with include (print "ollin.check" $setting.nature) (dict "subject" $entry.subject "value" $value "key" $setting.key "root" $) }}
      {{- printf "%s %s\n" $entry.subject . }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Gives the words that tell how a file gets into the pods. */}}
{{- define "ollin.fileRemedy" -}}
add the file to each Secret {{ include "ollin.replicaPrefix" .root }}-N, and list its name in replicaFiles
{{- end }}

{{/* Gives "true" if the text is a URL or an address on loopback, and nothing otherwise. */}}
{{- define "ollin.isLoopback" -}}
{{- $names := "([^/:]*[.])?localhost([.]localdomain)?[.]?|ip6-localhost" }}
{{- $addresses := "127[.][0-9.]+|\\[?[0:]*:0*1\\]?|\\[::ffff:127[.][0-9.]+\\]" }}
{{- if regexMatch (printf "(?i)^([a-z]+://([^/]*@)?)?(%s|%s)(:[0-9]+)?([/?#]|$)" $names $addresses) . }}true{{ end }}
{{- end }}

{{/* Gives "true" if the text is a URL or an address that stands for all interfaces, and nothing otherwise. */}}
{{- define "ollin.isUnspecified" -}}
{{- if regexMatch "(?i)^([a-z]+://([^/]*@)?)?(0[.]0[.]0[.]0|\\[[0:]+\\])(:[0-9]+)?([/?#]|$)|^[0:]+$" . }}true{{ end }}
{{- end }}

{{/* Gives "true" if `.value` is the path of one of replicaFiles, and nothing otherwise. */}}
{{- define "ollin.isReplicaFile" -}}
{{- $path := trimPrefix "file://" .value | clean }}
{{- if and (eq (dir $path) "/var/lib/cluster") (has (base $path) (.root.Values.replicaFiles | default list)) }}true{{ end }}
{{- end }}

{{/* Gives some text if `.value` is a path in one of extraVolumeMounts, and nothing otherwise. */}}
{{- define "ollin.isMounted" -}}
{{- $path := print (trimPrefix "file://" .value | clean) "/" }}
{{- range .root.Values.extraVolumeMounts }}{{ if hasPrefix (print (clean .mountPath) "/") $path }}true{{ end }}{{ end }}
{{- end }}

{{- define "ollin.checkPortable" }}{{ end }}

{{- define "ollin.checkChain" }}{{ end }}

{{- define "ollin.checkMembership" -}}
{{- if not (has .value (list "0" "FALSE")) }}
  {{- fail (printf "%s belongs to one member of cluster.json, and the chart runs only full replicas: remove it" .subject) }}
{{- end }}
{{- end }}

{{- define "ollin.checkIdentity" -}}
{{- $fault := printf "%s gives every pod a value that belongs to one replica: remove it." .subject }}
{{- if eq .key "p2p.ip" }}
  {{- $fault = print $fault " If the pods can move to other hosts, set P2P_QUERY_FOR_IP instead." }}
{{- end }}
{{- $remedy := printf "To give each replica its own, write `%s = \"VALUE\"` into a file settings.toml for each" .key }}
{{- fail (printf "%s %s, %s" $fault $remedy (include "ollin.fileRemedy" .)) }}
{{- end }}

{{/* A sidecar that is injected into the pods may serve such an address, so it is not refused. */}}
{{- define "ollin.checkEndpoints" -}}
{{- $isLocal := false }}
{{- range regexSplit "[,\\s\"']+" .value -1 }}
  {{- $isLocal = or $isLocal (include "ollin.isLoopback" .) (include "ollin.isUnspecified" .) }}
{{- end }}
{{- if $isLocal -}}
names an address on loopback, which in a pod is the pod itself: name a Service, or the server's address in your network
{{- end }}
{{- end }}

{{- define "ollin.checkListenAddress" -}}
{{- if include "ollin.isLoopback" .value -}}
is on loopback, so nothing outside the pod can connect: remove it
{{- else if not (include "ollin.isUnspecified" .value) }}
  {{- fail (printf "%s names one address, but each pod gets a new address of its own: remove it, or use 0.0.0.0" .subject) }}
{{- end }}
{{- end }}

{{- define "ollin.checkPublishedAddress" }}{{ include "ollin.checkListenAddress" . }}{{ end }}

{{/* The operator's own image may hold the file, so it is not refused. */}}
{{- define "ollin.checkInputFile" -}}
{{- $isInSecret := regexMatch "^(file://)?/var/lib/(keystore|nodes)/" .value }}
{{- if regexMatch "(?i)^https?://" .value }}
  {{- include "ollin.checkEndpoints" . }}
{{- else if not (or $isInSecret (include "ollin.isMounted" .) (include "ollin.isReplicaFile" .)) -}}
names a file that the chart does not put into the pods: {{ include "ollin.fileRemedy" . }}. Its path is then /var/lib/cluster/NAME
{{- end }}
{{- end }}

{{- define "ollin.checkIdentityFile" -}}
{{- $remedy := printf "remove the setting. To give each replica a file, set it to /var/lib/cluster/NAME instead. Then %s" (include "ollin.fileRemedy" .) }}
{{- if regexMatch "^/var/lib/(keystore|nodes)/" (clean .value) }}
  {{- fail (printf "%s names a file that all pods share, but each replica needs its own: %s" .subject $remedy) }}
{{- else if and (include "ollin.checkOutputPath" .) (not (include "ollin.isReplicaFile" .)) -}}
names a file that a pod neither has nor can keep, and each replica needs its own: {{ $remedy }}
{{- end }}
{{- end }}

{{- define "ollin.checkInstalledPath" -}}
{{- if not (include "ollin.isMounted" .) -}}
names a path that the chart does not put into the pods: make sure that your image has it
{{- end }}
{{- end }}

{{/* A relative path starts in the data directory. */}}
{{- define "ollin.checkOutputPath" -}}
{{- if not (ternary .value (print "/var/lib/data/" .value) (isAbs .value) | clean | regexMatch "^(/var/lib/data|/dev/shm)(/|$)") -}}
names a path at which a pod cannot keep files: name one in /var/lib/data, or in /dev/shm if it must be in memory
{{- end }}
{{- end }}
