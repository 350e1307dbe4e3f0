# A pod with the volume of one stopped replica, in which `ollin cluster recover` runs. docs/kubernetes.md shows how to fill in the
# three words in braces.
apiVersion: v1
kind: Pod
metadata: {name: "{release}-survivor"}
spec:
  restartPolicy: Never
  enableServiceLinks: false
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsNonRoot: true
    runAsUser: 10001
    runAsGroup: 10001
    fsGroup: 10001
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: ollin
      image: "{image}"
      # The recovery writes a new cluster.json, so it gets a copy of the Secret.
      command: [sh, -ec, "cp /secret/* /var/lib/cluster; chmod u+w /var/lib/cluster/*; exec sleep 3600"]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts:
        - {name: data, mountPath: /var/lib/data}
        - {name: cluster, mountPath: /var/lib/cluster}
        - {name: secret, mountPath: /secret}
  volumes:
    - {name: data, persistentVolumeClaim: {claimName: "data-{release}-{replica}"}}
    - {name: cluster, emptyDir: {medium: Memory}}
    - {name: secret, secret: {secretName: "{release}-replica-{replica}", defaultMode: 0440}}
