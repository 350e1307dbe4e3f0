{{- include "ollin.warnings" . }}
{{- $signing := eq .Values.use "signing" }}
{{- $hasKeystore := include "ollin.hasKeystore" . }}
{{- $files := list "cluster.json" "ca.pem" "cert.pem" "key.pem" }}
{{- if $signing }}
{{- $files = concat $files (list "ports-cert.pem" "ports-key.pem") }}
{{- end }}
{{- $files = concat $files (.Values.replicaFiles | default list) | uniq }}
{{- if and $signing .Values.p2p.enabled }}
{{- fail "p2p.enabled is true, but replicas with `use: signing` have no p2p: set it to false" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "ollin.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ .Values.replicas }}
  ordinals: {start: 1}
  # No replica is ready without a quorum, so the pods must start together.
  podManagementPolicy: Parallel
  # A rolling update would replace a pod even while another replica is down, and so lose the quorum. update.yaml replaces the pods.
  updateStrategy: {type: OnDelete}
  # A volume holds a copy of the signing log, and must outlive the release.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- include "ollin.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{ merge (include "ollin.labels" . | fromYaml) (.Values.podLabels | default dict) | toJson }}
      {{- $annotations := dict "cluster-autoscaler.kubernetes.io/safe-to-evict" "false" "karpenter.sh/do-not-disrupt" "true" }}
      {{- /* The revision makes every upgrade replace the pods, which is how a changed Secret of settings reaches them. */}}
      annotations: {{ mergeOverwrite $annotations (.Values.podAnnotations | default dict) (dict "ollin-revision" (toString .Release.Revision)) | toJson }}
    spec:
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      # For a Service named `ollin` or `aztec`, Kubernetes would set variables that look like Ollin's settings.
      enableServiceLinks: false
      # After the hook `preStop`, a leader takes up to 30 s to hand over.
      terminationGracePeriodSeconds: {{ add .Values.eviction.delaySeconds 40 }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      priorityClassName: {{ .Values.priorityClassName | quote }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ .Values.topologyKey | quote }}
              labelSelector:
                matchLabels: {{- include "ollin.selector" . | nindent 18 }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        {{- with .Values.supplementalGroups }}
        supplementalGroups: {{ toJson . }}
        {{- end }}
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: ollin
          {{- include "ollin.image" . | nindent 10 }}
          args: [start, --node{{ if not $signing }}, --archiver, --sequencer{{ end }}]
          envFrom:
            - secretRef: {name: {{ include "ollin.settingsSecret" . | quote }}}
          env: {{- include "ollin.environment" . | nindent 12 }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: http, containerPort: 8080}
            - {name: cluster, containerPort: 7000}
            {{- if $signing }}
            - {name: database, containerPort: 5432}
            {{- if $hasKeystore }}
            - {name: signer, containerPort: 9000}
            {{- end }}
            {{- end }}
            {{- if .Values.p2p.enabled }}
            - {name: p2p-tcp, containerPort: {{ .Values.p2p.port }}, hostPort: {{ .Values.p2p.port }}, protocol: TCP}
            - {name: p2p-udp, containerPort: {{ .Values.p2p.port }}, hostPort: {{ .Values.p2p.port }}, protocol: UDP}
            {{- end }}
          # /status answers whatever the replica's role and the cluster's health are, so only a process that hangs is restarted.
          # The start gets an hour, because a new release may have to migrate the stores.
          startupProbe:
            httpGet: {path: /status, port: http}
            periodSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: {path: /status, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A replica is ready if it is part of a quorum and has no fault of its own. The loss of another replica does not count.
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{ toJson .Values.resources }}
          # The disruption budget learns of a dead host only after most of a minute, and the replicas within seconds.
          lifecycle:
            preStop:
              exec: {command: [ollin, kubernetes, await-stop, --timeout={{ int .Values.eviction.delaySeconds }}]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/data}
            # The container sees only its own replica's files. A mount of their folder would become empty when a Secret changes.
            {{- range $files }}
            - {name: cluster, mountPath: /var/lib/cluster/{{ . }}, subPathExpr: replica-$(OLLIN_REPLICA_ID)/{{ . }}, readOnly: true}
            {{- end }}
            - {name: anchor, mountPath: /dev/shm}
            - {name: temporary, mountPath: /tmp}
            {{- if $hasKeystore }}
            - {name: keystore, mountPath: /var/lib/keystore, readOnly: true}
            {{- end }}
            {{- if $signing }}
            - {name: nodes, mountPath: /var/lib/nodes, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- range .Values.extraContainers }}
        - {{ toJson . }}
        {{- end }}
      volumes:
        # This volume is in memory and outlives a container, so a restarted replica can prove that its disk was not rolled back.
        - name: anchor
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
        - name: temporary
          emptyDir: {}
        - name: cluster
          projected:
            defaultMode: 0440
            sources:
              {{- $prefix := include "ollin.replicaPrefix" . }}
              {{- range $id := untilStep 1 (add1 .Values.replicas | int) 1 }}
              - secret:
                  name: {{ printf "%s-%d" $prefix $id | quote }}
                  items:
                    {{- range $files }}
                    - {key: {{ quote . }}, path: replica-{{ $id }}/{{ . }}}
                    {{- end }}
              {{- end }}
        {{- if $hasKeystore }}
        - name: keystore
          secret:
            secretName: {{ .Values.secrets.keystore | default (printf "%s-keystore" .Release.Name) | quote }}
            defaultMode: 0440
        {{- end }}
        {{- if $signing }}
        - name: nodes
          secret:
            secretName: {{ .Values.secrets.nodes | default (printf "%s-nodes" .Release.Name) | quote }}
            defaultMode: 0440
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size | quote }}}
