# `helm test` runs this pod. It fails unless each replica calls the cluster healthy.
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-test
  annotations: {helm.sh/hook: test, helm.sh/hook-delete-policy: before-hook-creation}
spec:
  {{- include "ollin.hookPod" . | nindent 2 }}
  automountServiceAccountToken: false
  containers:
    - name: status
      {{- include "ollin.image" . | nindent 6 }}
      {{- include "ollin.hookResources" . | nindent 6 }}
      command: [sh, -ec, 'for pod in {{ include "ollin.pods" . }}; do ollin status --url "http://$pod.{{ .Release.Name }}:8080"; done']
