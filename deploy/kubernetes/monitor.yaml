# Configures the Prometheus Operator to scrape all nodes as one job.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: kvorum
spec:
  selector:
    matchExpressions:
      - {key: app, operator: In, values: [kvorum-controller, kvorum-broker]}
  podMetricsEndpoints:
    - port: http
      relabelings:
        - {targetLabel: job, replacement: kvorum}
