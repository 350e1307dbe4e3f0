# A Prometheus configuration that scrapes one cluster. See docs/operate.md#monitor.
# Each replica needs OLLIN_LISTEN_ADDRESS set to an address that Prometheus can reach, in a private network.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: ollin
    static_configs:
      - targets: [one.example:8080, two.example:8080, three.example:8080]
        labels: {cluster: main}

  # The duties of each attester, and the next duties. The replicas need OLLIN_METRICS_KEY_HASH. See docs/reference.md#the-metrics-key.
  - job_name: ollin-attesters
    metrics_path: /metrics/attesters
    scrape_interval: 60s
    authorization: {credentials_file: metrics.key}
    static_configs:
      - targets: [one.example:8080, two.example:8080, three.example:8080]
        labels: {cluster: main}

  # The label `node` is the VALIDATOR_HA_NODE_ID of the companion's node. See docs/companion.md#status-and-metrics.
  - job_name: ollin-companion
    static_configs:
      - targets: [node-1.example:18080]
        labels: {cluster: main, node: node-1}
      - targets: [node-2.example:18080]
        labels: {cluster: main, node: node-2}
