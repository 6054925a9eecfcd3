# For `promtool test rules`: when each alert fires, and with which annotations.
rule_files: [ALERTS]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="marble", instance="a:1"}', values: "1 1 0x10"}
      - {series: 'raft_has_leader{instance="a:1", group="1"}', values: "1 1 0x10"}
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
  # One of two clusters was never backed up.
  - interval: 1m
    input_series:
      - {series: 'marble_info{job="never", instance="a:1"}', values: "1x1570"}
      - {series: 'marble_info{job="nightly", instance="b:1"}', values: "1x1570"}
      - {series: 'backup_last_success_timestamp_seconds{job="nightly", instance="b:1"}', values: "0+60x1570"}
    alert_rule_test:
      - {eval_time: 25h, alertname: MarbleBackupMissing, exp_alerts: []}
      - eval_time: 26h5m
        alertname: MarbleBackupMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: never}
            exp_annotations:
              summary: "The cluster has no recorded backup"
              description: "Schedule a job that runs marble backup."
  # Node a lacks the leaders of two shards, and node b lacks all leaders.
  - interval: 1m
    input_series:
      - {series: 'raft_has_leader{instance="a:1", group="1"}', values: "1x10"}
      - {series: 'raft_has_leader{instance="a:1", group="2"}', values: "1 1 0x8"}
      - {series: 'shard_leaderless{instance="a:1"}', values: "0 0 2x8"}
      - {series: 'raft_has_leader{instance="b:1", group="1"}', values: "1 1 0x8"}
      - {series: 'raft_has_leader{instance="b:1", group="2"}', values: "1 1 0x8"}
      - {series: 'shard_leaderless{instance="b:1"}', values: "0 0 12x8"}
    alert_rule_test:
      - {eval_time: 2m, alertname: MarbleShardNoLeader, exp_alerts: []}
      - eval_time: 4m
        alertname: MarbleShardNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:1"}
            exp_annotations:
              summary: "a:1 has no leader for 2 of its shards"
              description: "Writes to partitioned tables wait or fail. Run marble doctor."
      - eval_time: 4m
        alertname: MarbleNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, instance: "b:1", group: "1"}
            exp_annotations:
              summary: "b:1 has no leader"
              description: "The cluster has lost its quorum, or this node is partitioned. Writes to this node fail. Run marble doctor."
  # Each job is a cluster. Only the first has uneven leaders without a cause.
  - interval: 1m
    input_series:
      - {series: 'up{job="uneven", instance="a:1"}', values: "1x30"}
      - {series: 'shard_leaders{job="uneven", instance="a:1"}', values: "8x30"}
      - {series: 'raft_voter{job="uneven", instance="a:1", group="1"}', values: "1x30"}
      - {series: 'raft_witness{job="uneven", instance="a:1", group="1"}', values: "0x30"}
      - {series: 'up{job="uneven", instance="b:1"}', values: "1x30"}
      - {series: 'shard_leaders{job="uneven", instance="b:1"}', values: "4x30"}
      - {series: 'raft_voter{job="uneven", instance="b:1", group="1"}', values: "1x30"}
      - {series: 'raft_witness{job="uneven", instance="b:1", group="1"}', values: "0x30"}
      # A difference of one is unavoidable. Witnesses and learners lead no shards.
      - {series: 'up{job="even", instance="a:1"}', values: "1x30"}
      - {series: 'shard_leaders{job="even", instance="a:1"}', values: "7x30"}
      - {series: 'raft_voter{job="even", instance="a:1", group="1"}', values: "1x30"}
      - {series: 'raft_witness{job="even", instance="a:1", group="1"}', values: "0x30"}
      - {series: 'up{job="even", instance="b:1"}', values: "1x30"}
      - {series: 'shard_leaders{job="even", instance="b:1"}', values: "6x30"}
      - {series: 'raft_voter{job="even", instance="b:1", group="1"}', values: "1x30"}
      - {series: 'raft_witness{job="even", instance="b:1", group="1"}', values: "0x30"}
      - {series: 'up{job="even", instance="witness:1"}', values: "1x30"}
      - {series: 'shard_leaders{job="even", instance="witness:1"}', values: "0x30"}
      - {series: 'raft_voter{job="even", instance="witness:1", group="1"}', values: "1x30"}
      - {series: 'raft_witness{job="even", instance="witness:1", group="1"}', values: "1x30"}
      - {series: 'up{job="even", instance="learner:1"}', values: "1x30"}
      - {series: 'shard_leaders{job="even", instance="learner:1"}', values: "0x30"}
      - {series: 'raft_voter{job="even", instance="learner:1", group="1"}', values: "0x30"}
      - {series: 'raft_witness{job="even", instance="learner:1", group="1"}', values: "0x30"}
      - {series: 'shard_leaders{job="down", instance="a:1"}', values: "8x30"}
      - {series: 'shard_leaders{job="down", instance="b:1"}', values: "4x30"}
      - {series: 'raft_voter{job="down", instance="b:1", group="1"}', values: "1x30"}
      - {series: 'raft_witness{job="down", instance="b:1", group="1"}', values: "0x30"}
      - {series: 'up{job="down", instance="c:1"}', values: "0x30"}
      - {series: 'shard_leaders{job="cut-off", instance="a:1"}', values: "8x30"}
      - {series: 'shard_leaders{job="cut-off", instance="b:1"}', values: "4x30"}
      - {series: 'raft_voter{job="cut-off", instance="b:1", group="1"}', values: "1x30"}
      - {series: 'raft_witness{job="cut-off", instance="b:1", group="1"}', values: "0x30"}
      - {series: 'raft_peer_connected{job="cut-off", instance="a:1", peer="b:1"}', values: "0x30"}
      - {series: 'shard_leaders{job="electing", instance="a:1"}', values: "8x30"}
      - {series: 'shard_leaders{job="electing", instance="b:1"}', values: "4x30"}
      - {series: 'raft_voter{job="electing", instance="b:1", group="1"}', values: "1x30"}
      - {series: 'raft_witness{job="electing", instance="b:1", group="1"}', values: "0x30"}
      - {series: 'shard_leaderless{job="electing", instance="a:1"}', values: "1x30"}
      - {series: 'shard_leaders{job="zoned", instance="a:1"}', values: "12x30"}
      - {series: 'shard_leaders{job="zoned", instance="b:1"}', values: "0x30"}
      - {series: 'raft_voter{job="zoned", instance="b:1", group="1"}', values: "1x30"}
      - {series: 'shard_leader_zone_set{job="zoned", instance="a:1"}', values: "1x30"}
    alert_rule_test:
      - {eval_time: 14m, alertname: MarbleShardLeadersUneven, exp_alerts: []}
      - eval_time: 16m
        alertname: MarbleShardLeadersUneven
        exp_alerts:
          - exp_labels: {severity: warning, job: uneven}
            exp_annotations:
              summary: "One node leads 4 more shards than another"
              description: "Shard leaders have not moved back to a node, although all nodes are up. Run marble doctor."
  # Distributed clusters. In "cut-off", only a node without a leader reports faults.
  - interval: 1m
    input_series:
      - {series: 'raft_has_leader{job="lost", instance="a:1", group="1"}', values: "1x40"}
      - {series: 'shards_distributed{job="lost", instance="a:1"}', values: "1x40"}
      - {series: 'shards_unavailable{job="lost", instance="a:1"}', values: "0 0 2x38"}
      - {series: 'shards_under_replicated{job="lost", instance="a:1"}', values: "0 0 9x38"}
      - {series: 'raft_has_leader{job="lost", instance="b:1", group="1"}', values: "1x40"}
      - {series: 'shards_distributed{job="lost", instance="b:1"}', values: "1x40"}
      - {series: 'shards_unavailable{job="lost", instance="b:1"}', values: "0 0 2x38"}
      - {series: 'shards_under_replicated{job="lost", instance="b:1"}', values: "0 0 9x38"}
      - {series: 'raft_has_leader{job="cut-off", instance="a:1", group="1"}', values: "0x40"}
      - {series: 'shards_distributed{job="cut-off", instance="a:1"}', values: "1x40"}
      - {series: 'shards_unavailable{job="cut-off", instance="a:1"}', values: "0 0 2x38"}
      - {series: 'shards_under_replicated{job="cut-off", instance="a:1"}', values: "0 0 9x38"}
      - {series: 'shard_balance_paused{job="lost", instance="a:1"}', values: "1x400"}
    alert_rule_test:
      - {eval_time: 2m, alertname: MarbleShardUnavailable, exp_alerts: []}
      - eval_time: 4m
        alertname: MarbleShardUnavailable
        exp_alerts:
          - exp_labels: {severity: critical, job: lost}
            exp_annotations:
              summary: "2 of the shards have no quorum or no current copy"
              description: "Reads or writes of partitioned tables fail. Run marble doctor, which names the shards and nodes."
      - {eval_time: 30m, alertname: MarbleShardUnderReplicated, exp_alerts: []}
      - eval_time: 33m
        alertname: MarbleShardUnderReplicated
        exp_alerts:
          - exp_labels: {severity: warning, job: lost}
            exp_annotations:
              summary: "9 of the shards have too few replicas"
              description: "The missing replicas have not been rebuilt yet. Run marble balance, and start or add nodes."
      - {eval_time: 5h, alertname: MarbleBalancePaused, exp_alerts: []}
      - eval_time: 6h1m
        alertname: MarbleBalancePaused
        exp_alerts:
          - exp_labels: {severity: warning, job: lost}
            exp_annotations:
              summary: "Balancing is paused"
              description: "Lost replicas are not rebuilt. Run marble balance resume."
  # In a distributed cluster, a learner should lead shards and need not vote. A voter that has lost its data is reported.
  - interval: 1m
    input_series:
      - {series: 'shard_leaders{job="idle", instance="a:1"}', values: "6x30"}
      - {series: 'shard_leaders{job="idle", instance="learner:1"}', values: "0x30"}
      - {series: 'shards_distributed{job="idle", instance="learner:1"}', values: "1x30"}
      - {series: 'raft_voter{job="idle", instance="learner:1", group="1"}', values: "0x30"}
      - {series: 'raft_learner{job="idle", instance="learner:1", group="1"}', values: "1x30"}
      - {series: 'shard_leaders{job="moving", instance="a:1"}', values: "6x30"}
      - {series: 'shard_leaders{job="moving", instance="learner:1"}', values: "0x30"}
      - {series: 'shards_distributed{job="moving", instance="learner:1"}', values: "1x30"}
      - {series: 'raft_voter{job="moving", instance="learner:1", group="1"}', values: "0x30"}
      - {series: 'raft_learner{job="moving", instance="learner:1", group="1"}', values: "1x30"}
      - {series: 'shard_moves{job="moving", instance="a:1", state="copying"}', values: "1x30"}
      - {series: 'shards_distributed{job="idle", instance="wiped:1"}', values: "1x30"}
      - {series: 'raft_voter{job="idle", instance="wiped:1", group="1"}', values: "0x30"}
      - {series: 'raft_learner{job="idle", instance="wiped:1", group="1"}', values: "0x30"}
    promql_expr_test:
      - expr: 'count by (job) (ALERTS{alertname="MarbleShardLeadersUneven", alertstate="firing"})'
        eval_time: 16m
        exp_samples: [{labels: '{job="idle"}', value: 1}]
      - expr: 'count by (instance) (ALERTS{alertname="MarbleNotVoting", alertstate="firing"})'
        eval_time: 16m
        exp_samples: [{labels: '{instance="wiped:1"}', value: 1}]
  # Partial failures. A single node is not expected to tolerate a failure.
  - interval: 1m
    input_series:
      - {series: 'up{job="three", instance="a:1"}', values: "1x70"}
      - {series: 'up{job="three", instance="b:1"}', values: "1x70"}
      - {series: 'up{job="three", instance="c:1"}', values: "1x70"}
      - {series: 'up{job="one", instance="a:1"}', values: "1x70"}
      - {series: 'cluster_failures_tolerated{job="three", instance="a:1"}', values: "0x70"}
      - {series: 'cluster_healthy{job="three", instance="a:1"}', values: "1x70"}
      - {series: 'cluster_failures_tolerated{job="one", instance="a:1"}', values: "0x70"}
      - {series: 'cluster_healthy{job="one", instance="a:1"}', values: "1x70"}
      - {series: 'node_stalled_seconds{job="three", instance="b:1"}', values: "90x70"}
      - {series: 'node_broken_links{job="three", instance="b:1"}', values: "1x70"}
      - {series: 'scrub_age_seconds{job="three", instance="b:1"}', values: "700000x70"}
    promql_expr_test:
      - expr: 'count by (job, alertname) (ALERTS{alertstate="firing"})'
        eval_time: 65m
        exp_samples:
          - {labels: '{job="three", alertname="MarbleNoFailureTolerated"}', value: 1}
          - {labels: '{job="three", alertname="MarbleNodeStalled"}', value: 1}
          - {labels: '{job="three", alertname="MarbleLinkBroken"}', value: 1}
          - {labels: '{job="three", alertname="MarbleScrubOld"}', value: 1}
  # A failing view raises one alert, a long interval allows a long lag, and a node without a leader is ignored.
  - interval: 1m
    input_series:
      - {series: 'raft_has_leader{job="marble", instance="a:1", group="1"}', values: "1x10"}
      - {series: 'raft_has_leader{job="marble", instance="cut:1", group="1"}', values: "0x10"}
      - {series: 'view_failed{job="marble", instance="a:1", view="broken"}', values: "1x10"}
      - {series: 'view_lag_seconds{job="marble", instance="a:1", view="broken"}', values: "900x10"}
      - {series: 'view_refresh_interval_seconds{job="marble", instance="a:1", view="broken"}', values: "1x10"}
      - {series: 'view_failed{job="marble", instance="a:1", view="slow"}', values: "0x10"}
      - {series: 'view_lag_seconds{job="marble", instance="a:1", view="slow"}', values: "900x10"}
      - {series: 'view_refresh_interval_seconds{job="marble", instance="a:1", view="slow"}', values: "1x10"}
      - {series: 'view_failed{job="marble", instance="a:1", view="hourly"}', values: "0x10"}
      - {series: 'view_lag_seconds{job="marble", instance="a:1", view="hourly"}', values: "3700x10"}
      - {series: 'view_refresh_interval_seconds{job="marble", instance="a:1", view="hourly"}', values: "3600x10"}
      - {series: 'view_failed{job="marble", instance="a:1", view="on_hourly"}', values: "0x10"}
      - {series: 'view_lag_seconds{job="marble", instance="a:1", view="on_hourly"}', values: "3700x10"}
      - {series: 'view_refresh_interval_seconds{job="marble", instance="a:1", view="on_hourly"}', values: "1x10"}
      - {series: 'view_upstream_interval_seconds{job="marble", instance="a:1", view="on_hourly"}', values: "3600x10"}
      - {series: 'view_failed{job="marble", instance="cut:1", view="broken"}', values: "0x10"}
      - {series: 'view_lag_seconds{job="marble", instance="cut:1", view="broken"}', values: "900x10"}
      - {series: 'view_refresh_interval_seconds{job="marble", instance="cut:1", view="broken"}', values: "1x10"}
      - {series: 'view_failed{job="marble", instance="cut:1", view="slow"}', values: "1x10"}
      - {series: 'view_lag_seconds{job="marble", instance="cut:1", view="slow"}', values: "0x10"}
      - {series: 'view_refresh_interval_seconds{job="marble", instance="cut:1", view="slow"}', values: "1x10"}
      - {series: 'view_late_rows{job="marble", instance="a:1", view="backfilled"}', values: "1x10"}
      - {series: 'view_late_rows{job="marble", instance="a:1", view="recomputed"}', values: "1x2 0x7"}
      - {series: 'view_late_rows{job="marble", instance="cut:1", view="recomputed"}', values: "1x10"}
      - {series: 'view_watermark_stall_seconds{job="marble", instance="a:1", view="held"}', values: "400x10"}
      - {series: 'view_watermark_stall_seconds{job="marble", instance="a:1", view="moving"}', values: "2x10"}
      - {series: 'view_watermark_stall_seconds{job="marble", instance="cut:1", view="moving"}', values: "400x10"}
    promql_expr_test:
      - expr: 'count by (view, alertname) (ALERTS{alertname=~"Marble(View|Watermark).*", alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{view="broken", alertname="MarbleViewFailing"}', value: 1}
          - {labels: '{view="slow", alertname="MarbleViewLagging"}', value: 1}
          - {labels: '{view="backfilled", alertname="MarbleViewLateRows"}', value: 1}
          - {labels: '{view="held", alertname="MarbleWatermarkStalled"}', value: 1}
  # A source raises one alert while its error states alternate, and nodes with an outdated report are ignored.
  - interval: 1m
    input_series:
      - {series: 'raft_has_leader{job="marble", instance="a:1", group="1"}', values: "1x40"}
      - {series: 'raft_has_leader{job="marble", instance="behind:1", group="1"}', values: "1x40"}
      - {series: 'raft_has_leader{job="marble", instance="cut:1", group="1"}', values: "0x40"}
      - {series: 'source_state{job="marble", instance="a:1", source="broken", state="retrying"}', values: "1x2 stale"}
      - {series: 'source_state{job="marble", instance="a:1", source="broken", state="failed"}', values: "_x3 1x37"}
      - {series: 'source_lag_seconds{job="marble", instance="a:1", source="broken"}', values: "900x40"}
      - {series: 'source_state{job="marble", instance="a:1", source="killed", state="silent"}', values: "1x40"}
      - {series: 'source_state{job="marble", instance="a:1", source="ended", state="stopped"}', values: "1x40"}
      - {series: 'source_state{job="marble", instance="a:1", source="paused", state="paused"}', values: "1x40"}
      - {series: 'source_state{job="marble", instance="a:1", source="leaving", state="dropping"}', values: "1x40"}
      - {series: 'source_state{job="marble", instance="a:1", source="unplaced", state="starting"}', values: "1x40"}
      - {series: 'source_state{job="marble", instance="a:1", source="slow", state="following"}', values: "1x40"}
      - {series: 'source_lag_seconds{job="marble", instance="a:1", source="slow"}', values: "900x40"}
      - {series: 'source_state{job="marble", instance="a:1", source="fine", state="following"}', values: "1x40"}
      - {series: 'source_lag_seconds{job="marble", instance="a:1", source="fine"}', values: "2x40"}
      - {series: 'source_state{job="marble", instance="behind:1", source="fine", state="silent"}', values: "1x40"}
      - {series: 'source_state{job="marble", instance="cut:1", source="removed", state="silent"}', values: "1x40"}
      - {series: 'source_problems{job="marble", instance="a:1", source="partial", kind="stopped_table"}', values: "2x40"}
      - {series: 'source_problems{job="marble", instance="a:1", source="slow", kind="waiting"}', values: "1x40"}
      - {series: 'source_problems{job="marble", instance="a:1", source="loop", kind="conflict"}', values: "1x40"}
      - {series: 'source_problems{job="marble", instance="a:1", source="dirty", kind="rejecting"}', values: "1x10 0x30"}
      - {series: 'source_problems{job="marble", instance="a:1", source="fine", kind="waiting"}', values: "0x3 1x3 0x30"}
      - {series: 'source_problems{job="marble", instance="cut:1", source="fine", kind="stopped_table"}', values: "1x40"}
      - {series: 'source_state{job="marble", instance="a:1", source="partial", state="degraded"}', values: "1x40"}
      - {series: 'source_lag_seconds{job="marble", instance="a:1", source="partial"}', values: "900x40"}
      - {series: 'source_rejected_rows_total{job="marble", instance="a:1", source="dirty"}', values: "0 0 3x38"}
    promql_expr_test:
      - expr: 'count by (source, alertname) (ALERTS{alertname=~"MarbleSource.*", alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{source="broken", alertname="MarbleSourceFailing"}', value: 1}
          - {labels: '{source="killed", alertname="MarbleSourceFailing"}', value: 1}
          - {labels: '{source="unplaced", alertname="MarbleSourceFailing"}', value: 1}
          - {labels: '{source="slow", alertname="MarbleSourceLagging"}', value: 1}
          - {labels: '{source="slow", alertname="MarbleSourceWaiting"}', value: 1}
          - {labels: '{source="loop", alertname="MarbleSourceInexact"}', value: 1}
          - {labels: '{source="partial", alertname="MarbleSourceTableStopped"}', value: 1}
          - {labels: '{source="partial", alertname="MarbleSourceLagging"}', value: 1}
          - {labels: '{source="dirty", alertname="MarbleSourceRejectingMost"}', value: 1}
          - {labels: '{source="dirty", alertname="MarbleSourceRejecting"}', value: 1}
      - expr: 'count by (source, alertname) (ALERTS{source=~"ended|paused|leaving|dirty", alertstate="firing"})'
        eval_time: 31m
        exp_samples:
          - {labels: '{source="paused", alertname="MarbleSourceStopped"}', value: 1}
          - {labels: '{source="ended", alertname="MarbleSourceStopped"}', value: 1}
          - {labels: '{source="leaving", alertname="MarbleSourceStopped"}', value: 1}
  # A stopped sink raises an alert only once its changes are old.
  - interval: 1m
    input_series:
      - {series: 'raft_has_leader{job="marble", instance="a:1", group="1"}', values: "1x10"}
      - {series: 'raft_has_leader{job="marble", instance="cut:1", group="1"}', values: "0x10"}
      - {series: 'sink_state{job="marble", instance="a:1", sink="killed", state="silent"}', values: "1x10"}
      - {series: 'sink_problems{job="marble", instance="a:1", sink="killed", kind="near_limit"}', values: "1x10"}
      - {series: 'sink_problems{job="marble", instance="cut:1", sink="killed", kind="near_limit"}', values: "0x10"}
      - {series: 'sink_state{job="marble", instance="a:1", sink="lost", state="failed"}', values: "1x10"}
      - {series: 'sink_state{job="marble", instance="cut:1", sink="removed", state="silent"}', values: "1x10"}
      - {series: 'sink_problems{job="marble", instance="a:1", sink="stuck", kind="behind"}', values: "1x10"}
      - {series: 'sink_problems{job="marble", instance="a:1", sink="fine", kind="behind"}', values: "0x10"}
      - {series: 'sink_problems{job="marble", instance="a:1", sink="log", kind="netted_expiry"}', values: "1x10"}
      - {series: 'sink_state{job="marble", instance="a:1", sink="forgotten", state="stopped"}', values: "1x10"}
      - {series: 'sink_lag_seconds{job="marble", instance="a:1", sink="forgotten"}', values: "1800+60x10"}
      - {series: 'sink_state{job="marble", instance="a:1", sink="paused", state="paused"}', values: "1x10"}
      - {series: 'sink_lag_seconds{job="marble", instance="a:1", sink="paused"}', values: "1800+60x10"}
      - {series: 'sink_state{job="marble", instance="a:1", sink="scheduled", state="stopped"}', values: "1x10"}
      - {series: 'sink_lag_seconds{job="marble", instance="a:1", sink="scheduled"}', values: "0+60x10"}
    promql_expr_test:
      - expr: 'count by (sink, alertname) (ALERTS{alertname=~"MarbleSink.*", alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{sink="killed", alertname="MarbleSinkFailing"}', value: 1}
          - {labels: '{sink="killed", alertname="MarbleSinkNearLimit"}', value: 1}
          - {labels: '{sink="lost", alertname="MarbleSinkFailing"}', value: 1}
          - {labels: '{sink="stuck", alertname="MarbleSinkLagging"}', value: 1}
          - {labels: '{sink="log", alertname="MarbleSinkNettedExpiry"}', value: 1}
          - {labels: '{sink="forgotten", alertname="MarbleSinkStopped"}', value: 1}
          - {labels: '{sink="paused", alertname="MarbleSinkStopped"}', value: 1}
