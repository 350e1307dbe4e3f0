# This Service gives pod N the name RELEASE-N.RELEASE. The name must resolve before the pod is ready, because a replica becomes
# ready only by reaching the others.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "ollin.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "ollin.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 8080}
    - {name: cluster, port: 7000}
    {{- if eq .Values.use "signing" }}
    - {name: database, port: 5432}
    {{- if .Values.signing.holdsKeys }}
    - {name: signer, port: 9000}
    {{- end }}
    {{- end }}
{{- if eq .Values.use "sequencer" }}
---
# This Service sends wallets' requests to the replicas that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-rpc
  labels: {{- include "ollin.labels" . | nindent 4 }}
spec:
  selector: {{- include "ollin.selector" . | nindent 4 }}
  ports:
    - {name: rpc, port: 8080, targetPort: http}
{{- end }}
