# Unit tests for `promtool test rules`. They cover the corruption alerts that take too long to fire or to resolve on a real cluster.
rule_files: [../../../../deploy/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'kvorum_metadata_log_corrupt{instance="bad"}', values: 1x70}
      - {series: 'kvorum_scrub_mismatched_replicas{instance="bad"}', values: 1x70}
      - {series: 'kvorum_log_corrupt_segments_total{instance="bad"}', values: 0x30 3x40}
      - {series: 'kvorum_log_corrupt_segments_total{instance="once"}', values: 0x30 1x40}
      - {series: 'kvorum_scrub_oldest_unscrubbed_seconds{instance="bad"}', values: 1300000x70}
      - {series: 'kvorum_scrub_interval_seconds{instance="bad"}', values: 604800x70}
      - {series: 'kvorum_scrub_oldest_unscrubbed_seconds{instance="on-time"}', values: 660000x70}
      - {series: 'kvorum_scrub_interval_seconds{instance="on-time"}', values: 604800x70}
      - {series: 'kvorum_scrub_oldest_unscrubbed_seconds{instance="disabled"}', values: 1300000x70}
      - {series: 'kvorum_scrub_interval_seconds{instance="disabled"}', values: 0x70}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="KvorumMetadataLogCorrupt", instance="bad"}', value: 1}
          - {labels: '{alertname="KvorumReplicasDiffer", instance="bad"}', value: 1}
          - {labels: '{alertname="KvorumRepeatedCorruption", instance="bad"}', value: 1}
          - {labels: '{alertname="KvorumScrubOverdue", instance="bad"}', value: 1}
