# For `promtool test rules`: when each alert fires, and with which annotations.
rule_files: [ALERTS]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="marble", instance="a:1"}', values: "1 1 0x10"}
      - {series: 'raft_has_leader{instance="a:1"}', values: "1 1 0x10"}
      - {series: 'raft_voter{instance="a:1"}', values: "1 1 0x10"}
      - {series: 'raft_peer_connected{instance="a:1", peer="b:1"}', values: "1 1 0x10"}
      - {series: 'raft_peer_lag_entries{instance="a:1", peer="b:1"}', values: "0 0 200000x20"}
      - {series: 'data_disk_bytes{instance="a:1"}', values: "100x20"}
      - {series: 'data_disk_free_bytes{instance="a:1"}', values: "50 50 3x20"}
      - {series: 'table_files_damaged{instance="a:1"}', values: "0 0 1x20"}
      - {series: 'log_sync_duration_seconds_bucket{instance="a:1", le="0.01"}', values: "0x20"}
      - {series: 'log_sync_duration_seconds_bucket{instance="a:1", le="0.5"}', values: "0+100x20"}
      - {series: 'log_sync_duration_seconds_bucket{instance="a:1", le="+Inf"}', values: "0+100x20"}
      - {series: 'table_write_pause_seconds_total{instance="a:1"}', values: "0+50x20"}
      - {series: 'flight_server_certificate_expiry_timestamp_seconds{instance="a:1"}', values: "864000x20"}
      - {series: 'credentials_reload_failures_total{instance="a:1"}', values: "0 0 1x20"}
      - {series: 'backup_last_success_timestamp_seconds{instance="a:1"}', values: "-93300x20"}
      - {series: 'archive_lag_seconds{instance="a:1", archive="x", location="/b"}', values: "0+60x20"}
      - {series: 'archive_missing_entries{instance="a:1", archive="x", location="/b"}', values: "0 0 7x20"}
      - {series: 'archive_missing_entries{instance="b:1", archive="x", location="/b"}', values: "0 0 7x20"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 1m, exp_samples: [{labels: "{}", value: 1}]}
      - {expr: 'count(count by (alertname) (ALERTS{alertstate="firing"}))', eval_time: 15m, exp_samples: [{labels: "{}", value: 15}]}
    alert_rule_test:
      - eval_time: 4m
        alertname: MarbleNodeDown
        exp_alerts:
          - exp_labels: {severity: critical, job: marble, instance: "a:1"}
            exp_annotations:
              summary: "a:1 is down"
              description: "Prometheus cannot scrape the node. Check its service and its log."
      - eval_time: 6m
        alertname: MarbleArchiveBehind
        exp_alerts:
          - exp_labels: {severity: warning, archive: x, location: /b}
            exp_annotations:
              summary: "The log archive in /b is 6m 0s behind"
              description: "Check that marble archive is running and can reach its storage."
      # One alert for the archive, although every node reports the gap.
      - eval_time: 4m
        alertname: MarbleArchiveGap
        exp_alerts:
          - exp_labels: {severity: critical, archive: x, location: /b}
            exp_annotations:
              summary: "The log archive in /b is missing 7 entries"
              description: "Later points in time cannot be restored until the next backup. Run marble backup."
