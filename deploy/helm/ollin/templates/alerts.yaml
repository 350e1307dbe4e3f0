{{- if (.Values.monitoring).alerts }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels: {{ merge (include "ollin.labels" . | fromYaml) (.Values.monitoring.labels | default dict) | toJson }}
spec: {{ .Files.Get "monitoring/alerts.yml" | fromYaml | toJson }}
{{- end }}
