# Prometheus for a dfs cluster. docs/guides/monitoring.md, "Metrics and alerts", says how to use it.
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files:
  - rules.yml
  - alerts.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: [127.0.0.1:9093]

scrape_configs:
  - job_name: dfs
    # `dfs dev up` writes such a file: DIR/metrics.json. Its labels are cluster, node and role.
    file_sd_configs:
      - files: [targets/*.json]
        refresh_interval: 10s
    # dfs exports fewer than 250. More would be a bug, which must not fill the disk.
    sample_limit: 500
