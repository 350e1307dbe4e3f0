{{- define "ollin.selector" -}}
app.kubernetes.io/name: ollin
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ollin.labels" -}}
{{ include "ollin.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "ollin.settingsSecret" -}}
{{ .Values.secrets.settings | default (printf "%s-settings" .Release.Name) }}
{{- end }}

{{- define "ollin.replicaPrefix" -}}
{{ .Values.secrets.replicaPrefix | default (printf "%s-replica" .Release.Name) }}
{{- end }}

{{- define "ollin.image" -}}
image: {{ required "image is empty: set it to the name and tag of Ollin's image in your registry" .Values.image | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* Gives what the pods of the hooks have in common. They lack the replicas' labels, so no Service and no budget counts them. */}}
{{- define "ollin.hookPod" -}}
restartPolicy: Never
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
{{- end }}

{{- define "ollin.hookResources" -}}
resources: {requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 256Mi}}
{{- end }}

{{/* Gives the names of the replicas' pods, separated by spaces. */}}
{{- define "ollin.pods" -}}
{{- range $id := untilStep 1 (add1 .Values.replicas | int) 1 }}{{ if gt $id 1 }} {{ end }}{{ $.Release.Name }}-{{ $id }}{{ end }}
{{- end }}

{{/* Checks the values, and gives the warnings about them as YAML comments. */}}
{{- define "ollin.warnings" -}}
{{- $_ := required "use is empty: write `use: signing` for official nodes, or `use: sequencer`, into your values.yaml" .Values.use }}
{{- if not (and .Values.update .Values.eviction .Values.networkPolicy) }}
{{- fail "the chart's defaults are missing: upgrade with --values or --reset-then-reuse-values, in place of --reuse-values" }}
{{- end }}
{{- include "ollin.checkQuoting" . }}
{{- range print (include "ollin.numericKeys" .) (include "ollin.numericLists" .) (include "ollin.checkSettings" .) | splitList "\n" | compact }}
# warning: {{ . }}
{{- end }}
{{- end }}

{{/* Gives "true" if the replicas have a keystore, and nothing otherwise. */}}
{{- define "ollin.hasKeystore" -}}
{{- if or (eq .Values.use "sequencer") .Values.signing.holdsKeys }}true{{ end }}
{{- end }}

{{/*
Gives the environment variables that must agree with the pod's ports and volumes. An empty value unsets the image's default.
The admin port has no TLS, so no Service exposes it.
*/}}
{{- define "ollin.fixedSettings" -}}
DATA_DIRECTORY: /var/lib/data
OLLIN_CLUSTER_DIRECTORY: /var/lib/cluster
KEY_STORE_DIRECTORY: {{ if include "ollin.hasKeystore" . }}/var/lib/keystore{{ else }}""{{ end }}
AZTEC_PORT: "8080"
AZTEC_ADMIN_PORT: "8880"
{{- if has "settings.toml" (.Values.replicaFiles | default list) }}
OLLIN_CONFIG: /var/lib/cluster/settings.toml
{{- end }}
{{- if eq .Values.use "sequencer" }}
P2P_ENABLED: {{ .Values.p2p.enabled | quote }}
P2P_PORT: {{ .Values.p2p.port | quote }}
{{- else }}
OLLIN_PORTS_LISTEN_ADDRESS: 0.0.0.0
OLLIN_PORTS_SECRET_FILE: /var/lib/nodes/secrets
OLLIN_PORTS_CERTIFICATE: /var/lib/cluster/ports-cert.pem
OLLIN_PORTS_KEY: /var/lib/cluster/ports-key.pem
OLLIN_DATABASE_PORT: "5432"
OLLIN_SIGNER_PORT: {{ if .Values.signing.holdsKeys }}"9000"{{ else }}""{{ end }}
{{- end }}
{{- end }}

{{/* Gives the container's environment: the replica's number, the fixed settings, and the operator's settings. */}}
{{- define "ollin.environment" -}}
{{- $fixed := include "ollin.fixedSettings" . | fromYaml -}}
- name: OLLIN_REPLICA_ID
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
{{- range $name, $value := $fixed }}
- {name: {{ $name }}, value: {{ $value | quote }}}
{{- end }}
{{- /* Without this, a value of OLLIN_LISTEN_ADDRESS would open the admin port to all pods. */}}
{{- if not (hasKey (.Values.settings | default dict) "OLLIN_ADMIN_LISTEN_ADDRESS") }}
- {name: OLLIN_ADMIN_LISTEN_ADDRESS, value: "127.0.0.1"}
{{- end }}
{{- range $name, $value := .Values.settings }}
{{- if or (hasKey $fixed $name) (eq $name "OLLIN_REPLICA_ID") }}
{{- fail (printf "settings.%s is set by the chart: remove it, and see values.yaml for what can be changed" $name) }}
{{- end }}
{{- /* toJson writes 11155111 without an exponent. Kubernetes would replace $(NAME) unless the dollar sign is doubled. */}}
- {name: {{ $name | quote }}, value: {{ ternary $value (toJson $value) (kindIs "string" $value) | replace "$" "$$" | quote }}}
{{- end }}
{{- end }}
