# The settings of the chart. docs/kubernetes.md explains how to use them.

# `signing` runs the signing log for official nodes. `sequencer` runs Ollin's own sequencer. Required.
use: ""

# The number of pods. Pod N is replica N of cluster.json. Changing this number does not change the cluster's members.
replicas: 3

# The name and tag of the image in your registry. Required.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# Environment variables from docs/reference.md#settings, such as NETWORK. They are the same for all replicas. Put addresses,
# keys and large numbers in quotes.
settings: {}

# The names of further files that each replica's Secret holds. A replica finds its own in /var/lib/cluster. If settings.toml is among
# them, the replica reads its own settings from that file, such as `p2p.private_key`. The settings for all replicas override that file.
replicaFiles: []

# The names of Secrets that you create. An empty name stands for the default, in which RELEASE is the name of the Helm release.
secrets:
  # The Secret PREFIX-N holds replica N's folder from `ollin cluster certificates`. The default is RELEASE-replica.
  replicaPrefix: ""
  # This Secret holds environment variables that are secret, such as ETHEREUM_HOSTS. The default is RELEASE-settings.
  settings: ""
  # This Secret holds the keystore files. The default is RELEASE-keystore.
  keystore: ""
  # With `use: signing`, this Secret's key `secrets` has a line for each official node. The default is RELEASE-nodes.
  nodes: ""
  # This Secret's key `metrics.key` holds the metrics key. There is no default: without it, no attester's metrics are scraped.
  metrics: ""

monitoring:
  # Creates PodMonitors for the replicas and the companions, which needs the Prometheus Operator.
  enabled: false
  # Creates a PrometheusRule with Ollin's alerts. They cover all clusters, so one release is enough for each Prometheus.
  alerts: false
  # The labels by which your Prometheus selects both kinds.
  labels: {}
  # Creates a ConfigMap with the dashboard, and the label `grafana_dashboard` by which Grafana's sidecar finds it.
  dashboard: false

networkPolicy:
  # Limits the traffic that reaches the replicas. Their own connections are not limited.
  enabled: true
  # The peers that may use the ports for official nodes, as in a policy's `from`. An empty list admits all.
  nodes: []

update:
  # The seconds in which a new pod must work as well as the others. A native replica may need longer to open a large archive.
  timeoutSeconds: 300

eviction:
  # The seconds for which a pod that is being deleted keeps running while the quorum needs it.
  delaySeconds: 300

signing:
  # If this is false, the attester keys stay on the official nodes. The replicas then have no keystore and no signer port.
  holdsKeys: true

p2p:
  # Joins the p2p network. It needs `use: sequencer`.
  enabled: false
  # The TCP and UDP port, which is opened on each pod's host.
  port: 40400

storage:
  size: 10Gi
  # An empty name selects the default class. Choose a class with fast syncs, because every claim waits for one.
  className: ""

# There is no limit on processor time, because a throttled leader misses its heartbeats.
resources:
  requests: {cpu: 2, memory: 4Gi}
  limits: {memory: 4Gi}

# No two replicas run on nodes that have the same value of this label. Use topology.kubernetes.io/zone to spread them over zones.
topologyKey: kubernetes.io/hostname
nodeSelector: {}
tolerations: []
priorityClassName: ""
# These are added to the annotations that keep autoscalers from evicting a pod, and override them.
podAnnotations: {}
podLabels: {}
# A service account of yours, for example with an identity at your cloud. Its token for Kubernetes is not mounted.
serviceAccountName: ""

# Further volumes, mounts, variables and groups, in the form of a pod's specification. A hardware module's library may need them.
extraVolumes: []
extraVolumeMounts: []
# Ollin's own variables belong in `settings`.
extraEnv: []
supplementalGroups: []
# Further containers, such as an agent for logs.
extraContainers: []
