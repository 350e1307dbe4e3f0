{{- if (.Values.monitoring).enabled }}
# This gives the Prometheus Operator the jobs of deploy/monitoring/prometheus.yml, under the names that the alerts expect.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ merge (include "ollin.labels" . | fromYaml) (.Values.monitoring.labels | default dict) | toJson }}
spec:
  selector:
    matchLabels: {{- include "ollin.selector" . | nindent 6 }}
  {{- $cluster := dict "targetLabel" "cluster" "replacement" (printf "%s/%s" .Release.Namespace .Release.Name) }}
  podMetricsEndpoints:
    - port: http
      relabelings:
        - {targetLabel: job, replacement: ollin}
        - {{ toJson $cluster }}
    {{- with .Values.secrets.metrics }}
    - port: http
      path: /metrics/attesters
      interval: 1m
      authorization:
        credentials: {name: {{ quote . }}, key: metrics.key}
      relabelings:
        - {targetLabel: job, replacement: ollin-attesters}
        - {{ toJson $cluster }}
    {{- end }}
{{- if eq .Values.use "signing" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}-companions
  labels: {{ merge (include "ollin.labels" . | fromYaml) (.Values.monitoring.labels | default dict) | toJson }}
spec:
  # deploy/helm/companion.yaml gives the nodes' pods these labels.
  namespaceSelector: {any: true}
  selector:
    matchLabels: {ollin-release: {{ quote .Release.Name }}, ollin-namespace: {{ quote .Release.Namespace }}}
  podMetricsEndpoints:
    - port: ollin-companion
      relabelings:
        - {targetLabel: job, replacement: ollin-companion}
        - {targetLabel: node, sourceLabels: [__meta_kubernetes_pod_label_ollin_node]}
        - {{ toJson $cluster }}
{{- end }}
{{- else if .Values.secrets.metrics }}
{{- fail "secrets.metrics is set, but only the PodMonitor uses it: set monitoring.enabled to true" }}
{{- end }}
