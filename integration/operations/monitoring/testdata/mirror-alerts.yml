# Unit tests for `promtool test rules`. They cover the alerts of mirrors whose causes take minutes to produce on a real cluster.
rule_files: [../../../../deploy/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'kvorum_mirror_lag_seconds{cluster="c", mirror="behind", topic="orders"}', values: 0+60x30 0x10}
      - {series: 'kvorum_mirror_lag_seconds{cluster="c", mirror="catching-up", topic="orders"}', values: 900x10 0x30}
      - {series: 'kvorum_mirror_topics{cluster="c", mirror="stuck", phase="sealing"}', values: 1x30 0x10}
      - {series: 'kvorum_mirror_topics{cluster="c", mirror="promoted", phase="sealing"}', values: 0x23 1 1 0x15}
      - {series: 'kvorum_mirror_partitions{cluster="c", mirror="forgotten", state="paused"}', values: 3x30 0x10}
      - {series: 'kvorum_mirror_partitions{cluster="c", mirror="late", state="suspect"}', values: 1x30 0x10}
      - {series: 'kvorum_mirror_sync_failing_seconds{cluster="c", mirror="denied"}', values: 0+60x30 0x10}
      - {series: 'kvorum_mirror_findings{cluster="c", mirror="informed", kind="unsupported-config"}', values: 1x40}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 25m
        exp_samples:
          - {labels: 'ALERTS{alertname="KvorumMirrorLagging", alertstate="firing", cluster="c", mirror="behind", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="KvorumMirrorPaused", alertstate="firing", cluster="c", mirror="forgotten", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="KvorumMirrorSealingStuck", alertstate="firing", cluster="c", mirror="stuck", severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="KvorumMirrorSuspect", alertstate="firing", cluster="c", mirror="late", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="KvorumMirrorSyncFailing", alertstate="firing", cluster="c", mirror="denied", severity="warning"}', value: 1}
      - expr: ALERTS
        eval_time: 35m
        exp_samples: []
