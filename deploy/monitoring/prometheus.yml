# An example (docs/operations/monitoring.md). Give each cluster a job of its own, and its auditor another one.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: quorate
    static_configs:
      - targets: ["ledger-1.example:7402", "ledger-2.example:7402", "ledger-3.example:7402"]
  - job_name: quorate-auditor
    static_configs:
      - targets: ["auditor.example:7490"]
  - job_name: quorate-backup
    static_configs:
      - targets: ["backup.example:7470"]
  # Optional.
  - job_name: quorate-capture
    static_configs:
      - targets: ["capture.example:7460"]
  # Optional. Add `scheme: https` if the gateways use TLS.
  - job_name: quorate-gateway
    static_configs:
      - targets: ["gateway.example:7480"]
