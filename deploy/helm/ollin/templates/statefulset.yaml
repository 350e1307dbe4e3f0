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
  # A rolling update would replace a pod even while another replica is down, and so lose the quorum. The operator replaces the pods.
  updateStrategy: {type: OnDelete}
  # A volume holds a copy of the signing log, and must outlive the release.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- include "ollin.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "ollin.labels" . | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      automountServiceAccountToken: false
      # For a Service named `ollin` or `aztec`, Kubernetes would set variables that look like Ollin's settings.
      enableServiceLinks: false
      # A leader takes up to 30 s to hand over.
      terminationGracePeriodSeconds: 40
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
          image: {{ required "image is empty: set it to the name and tag of Ollin's image in your registry" .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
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
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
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
