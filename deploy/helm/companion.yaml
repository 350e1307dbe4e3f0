# A patch that adds the companion to the StatefulSet or the Deployment of one official node. docs/kubernetes.md shows how to fill in
# the four words in braces.
spec:
  template:
    metadata:
      labels: {ollin-release: "{release}", ollin-namespace: "{namespace}", ollin-node: "{node}"}
    spec:
      volumes:
        - name: ollin-companion
          secret: {secretName: "{node}-companion"}
      # As a native sidecar, the companion starts before its node, and stops after it.
      initContainers:
        - name: ollin-companion
          image: "{image}"
          restartPolicy: Always
          args: [companion]
          envFrom:
            - configMapRef: {name: "{release}-companion"}
          env:
            - {name: OLLIN_PORTS_AUTHORITY, value: /companion/ca.pem}
            - {name: OLLIN_PORTS_SECRET_FILE, value: /companion/secret}
            - {name: OLLIN_STATUS_LISTEN_ADDRESS, value: 0.0.0.0}
          ports:
            - {name: ollin-companion, containerPort: 18080}
          # /status fails while no replica serves, which neither a restart nor an unready node would repair.
          startupProbe:
            httpGet: {path: /metrics, port: ollin-companion}
            periodSeconds: 1
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /metrics, port: ollin-companion}
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: {cpu: 500m, memory: 128Mi}
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: ollin-companion, mountPath: /companion, readOnly: true}
