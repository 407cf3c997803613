# Routes for the alerts in alerts.yml: all of them go to a webhook, and pages to PagerDuty as well.
route:
  receiver: webhook
  group_by: [cluster, alertname]
  group_wait: 5s
  # An alert that joins a group waits this long.
  group_interval: 10s
  repeat_interval: 4h
  routes:
    # Remove this route and its receiver if you do not use PagerDuty.
    - matchers: [severity="page"]
      receiver: pagerduty
      continue: true
    - receiver: webhook

receivers:
  - name: webhook
    webhook_configs:
      - url: http://127.0.0.1:9095/
  - name: pagerduty
    pagerduty_configs:
      - routing_key_file: /etc/prometheus/pagerduty.key
        severity: critical

inhibit_rules:
  - source_matchers: [alertname="DfsMachineDown"]
    target_matchers: [alertname=~"DfsNodeDown|DfsChainsDegraded|DfsKeyServerOutside"]
    equal: [cluster]
  - source_matchers: [alertname=~"DfsChainsFailed|DfsDataLost|DfsDiskFull|DfsKeysUnavailable|DfsKeysLost"]
    target_matchers: [alertname="DfsFailed"]
    equal: [cluster]
  - source_matchers: [alertname="DfsChainsFailed"]
    target_matchers: [alertname="DfsChainsDegraded"]
    equal: [cluster]
  - source_matchers: [alertname="DfsDiskFull"]
    target_matchers: [alertname="DfsDiskFillsUp"]
    equal: [cluster, node]
  - source_matchers: [alertname="DfsErrorsFast"]
    target_matchers: [alertname="DfsErrorsSlowly"]
    equal: [cluster]
  - source_matchers: [alertname="DfsSlow"]
    target_matchers: [alertname="DfsRatherSlow"]
    equal: [cluster]
