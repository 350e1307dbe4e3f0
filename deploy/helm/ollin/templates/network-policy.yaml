{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "ollin.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "ollin.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7000}]
      from:
        - podSelector:
            matchLabels: {{- include "ollin.selector" . | nindent 14 }}
    - ports: [{port: 8080}]
    {{- if eq .Values.use "signing" }}
    - ports: [{port: 5432}, {port: 9000}]
      {{- with .Values.networkPolicy.nodes }}
      from: {{ toJson . }}
      {{- end }}
    {{- end }}
    {{- if .Values.p2p.enabled }}
    - ports: [{port: {{ .Values.p2p.port }}, protocol: TCP}, {port: {{ .Values.p2p.port }}, protocol: UDP}]
    {{- end }}
{{- end }}
