# The settings of the chart. docs/kubernetes.md explains how to use them.

# `sequencer` runs Ollin's own sequencer. `signing` runs the signing log for official nodes.
use: sequencer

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
  # Creates a PodMonitor, which needs the Prometheus Operator.
  enabled: false
  # The labels by which your Prometheus selects PodMonitors.
  labels: {}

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
podAnnotations: {}

# Further volumes, mounts, variables and groups, in the form of a pod's specification. A hardware module's library may need them.
extraVolumes: []
extraVolumeMounts: []
# Ollin's own variables belong in `settings`.
extraEnv: []
supplementalGroups: []
