{{- if (.Values.monitoring).dashboard }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-dashboard
  labels:
    {{- include "ollin.labels" . | nindent 4 }}
    grafana_dashboard: "1"
data:
  ollin.json: {{ .Files.Get "monitoring/dashboard.json" | toJson }}
{{- end }}
