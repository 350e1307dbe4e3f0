# An example of a Prometheus configuration that scrapes one cluster. See docs/operate.md#monitor.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: ollin
    static_configs:
      - targets: [one.example:8080, two.example:8080, three.example:8080]
        labels: {cluster: main}
