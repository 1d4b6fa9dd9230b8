# A complete Prometheus configuration for one Raft group. List the members themselves, not their load balancer.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: jeroboam
    static_configs:
      - targets: [192.0.2.1:9511, 192.0.2.2:9511, 192.0.2.3:9511]
    # Drops the unprefixed names of earlier releases, which repeat the same figures. Remove this rule if your own queries use them.
    metric_relabel_configs:
      - source_labels: [__name__]
        regex: (jeroboam|process)_.*
        action: keep
