# Add one static_configs entry per cluster, and list all of its nodes: controllers, brokers and combined nodes.
# Use the port from kvorum.metrics.listener.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: kvorum # alerts.yml selects nodes by this job name
    static_configs:
      - targets: ["kvorum-1:9404", "kvorum-2:9404", "kvorum-3:9404"]
        labels: {cluster: main}
