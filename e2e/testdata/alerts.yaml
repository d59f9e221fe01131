# Which alerts fire, for promtool test rules. The time begins at 0, with a sample each minute.
rule_files: [../../docs/prometheus-rules.yaml]
evaluation_interval: 5m
tests:
- name: nothing fires while the hosts take turns, although one has never saved a snapshot
  interval: 1m
  input_series:
  - {series: 'hactl_snapshot_run_failed{instance="a"}', values: 0x4400}
  - {series: 'hactl_snapshot_unrestorable{instance="a"}', values: 0x4400}
  - {series: 'hactl_snapshot_run_timestamp_seconds{instance="a"}', values: 0+60x4400}
  - {series: 'hactl_snapshot_period_seconds{instance="a"}', values: 3600x4400}
  - {series: 'hactl_snapshot_latest_timestamp_seconds{instance="a"}', values: 0x4400}
  - {series: 'hactl_snapshot_latest_timestamp_seconds{instance="b"}', values: 0+60x4400}
  - {series: 'hactl_certs_renewal_failed{instance="a"}', values: 0x4400}
  - {series: 'hactl_certs_renewal_timestamp_seconds{instance="a"}', values: 0+60x4400}
  - {series: 'hactl_certs_expiry_timestamp_seconds{instance="a",path="/x"}', values: 9000000x4400}
  promql_expr_test:
  - {expr: 'count(count_over_time(ALERTS{alertstate="firing"}[73h]))', eval_time: 73h, exp_samples: []}
- name: runs fail, and then the timers stop
  interval: 1m
  input_series:
  - {series: 'hactl_snapshot_run_failed{instance="a"}', values: 1x4400}
  - {series: 'hactl_snapshot_unrestorable{instance="a"}', values: 1x4400}
  - {series: 'hactl_snapshot_run_timestamp_seconds{instance="a"}', values: 0x4400}
  - {series: 'hactl_snapshot_period_seconds{instance="a"}', values: 3600x4400}
  - {series: 'hactl_snapshot_latest_timestamp_seconds{instance="a"}', values: 0x4400}
  - {series: 'hactl_certs_renewal_failed{instance="a"}', values: 1x4400}
  - {series: 'hactl_certs_renewal_timestamp_seconds{instance="a"}', values: 0x4400}
  - {series: 'hactl_certs_expiry_timestamp_seconds{instance="a",path="/x"}', values: 1296000x4400}
  promql_expr_test:
  - expr: &firing count by (alertname) (ALERTS{alertstate="firing"})
    eval_time: 2h
    exp_samples:
    - &failed {labels: '{alertname="HactlSnapshotFailed"}', value: 1}
    - &unrestorable {labels: '{alertname="HactlSnapshotUnrestorable"}', value: 1}
    - &renewal {labels: '{alertname="HactlRenewalFailed"}', value: 1}
  - expr: *firing
    eval_time: 73h
    exp_samples:
    - *failed
    - *unrestorable
    - *renewal
    - {labels: '{alertname="HactlSnapshotTooOld"}', value: 1}
    - {labels: '{alertname="HactlSnapshotTimerSilent"}', value: 1}
    - {labels: '{alertname="HactlCertificateExpiresSoon"}', value: 1}
    - {labels: '{alertname="HactlRenewalTimerSilent"}', value: 1}
- name: no host reports
  promql_expr_test:
  - expr: *firing
    eval_time: 49h
    exp_samples:
    - {labels: '{alertname="HactlSnapshotMetricsAbsent"}', value: 1}
    - {labels: '{alertname="HactlRenewalMetricsAbsent"}', value: 1}
