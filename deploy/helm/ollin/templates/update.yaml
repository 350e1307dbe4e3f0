{{- $name := printf "%s-update" .Release.Name }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "ollin.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {{- include "ollin.labels" . | nindent 4 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote .Release.Name }}], verbs: [get]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ include "ollin.pods" . | splitList " " | toJson }}, verbs: [get, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{- include "ollin.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}]
---
# This Job replaces the outdated pods one at a time, and fails at the first that works worse.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{- include "ollin.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-failed,hook-succeeded
spec:
  backoffLimit: 0
  template:
    spec:
      {{- include "ollin.hookPod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      containers:
        - name: update
          {{- include "ollin.image" . | nindent 10 }}
          {{- include "ollin.hookResources" . | nindent 10 }}
          args: [kubernetes, update, {{ quote .Release.Name }}, --timeout={{ int (.Values.update).timeoutSeconds }}]
