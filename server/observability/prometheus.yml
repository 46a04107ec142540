# The Prometheus of the compose profile `observability`. Add a job for each service that exposes the
# metrics of its SDK.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: coatcheck
    static_configs:
      - targets: ["authority-a:9464", "authority-b:9464"]
