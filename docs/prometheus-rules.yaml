# Alerts for hactl's timers. They need metricsDir in the cluster's file, and node-exporter's textfile
# collector for that directory. Remove the group of a timer that you do not use.
groups:
- name: hactl-snapshots
  rules:
  - alert: HactlSnapshotFailed
    expr: hactl_snapshot_run_failed == 1
    labels: {severity: warning}
    annotations:
      summary: "The snapshot timer on {{ $labels.instance }} has failed. See: hactl cluster logs HOST snapshots"
  - alert: HactlSnapshotUnrestorable
    expr: hactl_snapshot_unrestorable == 1
    labels: {severity: critical}
    annotations:
      summary: "A snapshot on {{ $labels.instance }} could not be restored. See: hactl cluster snapshot verify latest"
  # The hosts take turns, so only the latest snapshot of all counts.
  - alert: HactlSnapshotTooOld
    expr: >-
      time() - max by (cluster) (hactl_snapshot_latest_timestamp_seconds)
      > 2 * max by (cluster) (hactl_snapshot_period_seconds)
    for: 15m
    labels: {severity: critical}
    annotations:
      summary: "The cluster has missed a snapshot. Save one now: hactl cluster snapshot save"
  - alert: HactlSnapshotTimerSilent
    expr: time() - hactl_snapshot_run_timestamp_seconds > 3 * 3600
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "The snapshot timer on {{ $labels.instance }} has not run for hours. See: hactl cluster status"
  - alert: HactlSnapshotMetricsAbsent
    expr: absent(hactl_snapshot_run_timestamp_seconds)
    for: 3h
    labels: {severity: warning}
    annotations:
      summary: "No host reports its snapshots. Check metricsDir and node-exporter."
- name: hactl-certificates
  rules:
  - alert: HactlRenewalFailed
    expr: hactl_certs_renewal_failed == 1
    labels: {severity: warning}
    annotations:
      summary: "The renewal on {{ $labels.instance }} has failed. See: hactl cluster logs HOST renewal"
  - alert: HactlCertificateExpiresSoon
    expr: hactl_certs_expiry_timestamp_seconds - time() < 14 * 86400
    for: 15m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.path }} on {{ $labels.instance }} expires within two weeks. See: hactl cluster status"
  - alert: HactlRenewalTimerSilent
    expr: time() - hactl_certs_renewal_timestamp_seconds > 3 * 86400
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "The renewal timer on {{ $labels.instance }} has not run for days. See: hactl cluster status"
  - alert: HactlRenewalMetricsAbsent
    expr: absent(hactl_certs_renewal_timestamp_seconds)
    for: 2d
    labels: {severity: warning}
    annotations:
      summary: "No host reports its renewals. Check metricsDir and node-exporter."
