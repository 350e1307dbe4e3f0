# A drain of nodes takes away one replica at a time, so the cluster keeps its quorum. The default policy for pods that are not
# ready is kept, because such a replica may still be voting.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "ollin.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "ollin.selector" . | nindent 6 }}
