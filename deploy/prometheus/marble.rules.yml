# Alerts for the nodes that Prometheus scrapes as the job "marble".
groups:
  - name: marble
    rules:
      - alert: MarbleNodeDown
        expr: up{job="marble"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: "Prometheus cannot scrape the node. Check its service and its log."
      - alert: MarbleNoLeader
        expr: raft_has_leader{group="1"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader"
          description: "The cluster has lost its quorum, or this node is partitioned. Writes to this node fail. Run marble doctor."
      # A node without a leader in the root (group 1) raises MarbleNoLeader instead.
      - alert: MarbleShardNoLeader
        expr: shard_leaderless > 0 and on (job, instance) raft_has_leader{group="1"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader for {{ $value }} of its shards"
          description: "Writes to partitioned tables wait or fail. Run marble doctor."
      # Every node reports the cluster's shards. A node without a leader may have an outdated view.
      - alert: MarbleShardUnavailable
        expr: |
          max by (job) (
            shards_unavailable and shards_distributed == 1 and on (job, instance) raft_has_leader{group="1"} == 1
          ) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} of the shards have no quorum or no current copy"
          description: "Reads or writes of partitioned tables fail. Run marble doctor, which names the shards and nodes."
      - alert: MarbleShardUnderReplicated
        expr: max by (job) (shards_under_replicated and on (job, instance) raft_has_leader{group="1"} == 1) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} of the shards have too few replicas"
          description: "The missing replicas have not been rebuilt yet. Run marble balance, and start or add nodes."
      # A cluster of fewer than three nodes never tolerates a failure.
      - alert: MarbleNoFailureTolerated
        expr: |
          max by (job) (max_over_time(cluster_failures_tolerated[1m])) == 0
          and on (job) count by (job) (up) >= 3
          and on (job) max by (job) (cluster_healthy offset 5m) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "One more node failure can make data unavailable"
          description: "Run marble doctor, which reports whether the cluster repairs this by itself."
      - alert: MarbleNodeStalled
        expr: node_stalled_seconds > 30
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has made no progress for {{ $value | humanizeDuration }}"
          description: "The node's disk hangs, is full or is too slow, or the node cannot apply its log. Run marble doctor."
      - alert: MarbleLinkBroken
        expr: node_broken_links > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $value }} running nodes directly"
          description: "Their traffic depends on a relay. Run marble doctor, which names the links."
      - alert: MarbleScrubOld
        expr: scrub_age_seconds > 7 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The last complete scrub of {{ $labels.instance }} is {{ $value | humanizeDuration }} old"
          description: "Damaged files may go unnoticed. Check scrub_bytes_per_second and scrub_interval_ms."
      # The age is absent until the first pass ends. A long `for` would start again at each failed scrape.
      - alert: MarbleNeverScrubbed
        expr: (node_stalled_seconds and last_over_time(node_stalled_seconds[1d] offset 7d)) unless last_over_time(scrub_age_seconds[7d])
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not completed its first scrub within a week"
          description: "Damaged files may go unnoticed. Check scrub_bytes_per_second, and the node's log."
      - alert: MarbleBalancePaused
        expr: max by (job) (shard_balance_paused) == 1
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Balancing is paused"
          description: "Lost replicas are not rebuilt. Run marble balance resume."
      # Compares the nodes that can lead shards: voters that store tables, and also learners if shards are distributed.
      # Leaders are expected to be uneven while a node is down or shards move, and with a leader zone.
      - alert: MarbleShardLeadersUneven
        expr: |
          max by (job) (shard_leaders)
            - min by (job) (
              shard_leaders
                and on (job, instance) (raft_voter{group="1"} == 1 or shards_distributed == 1)
                unless on (job, instance) raft_witness{group="1"} == 1
            )
            > 1
          unless on (job) (
            up == 0 or raft_peer_connected == 0 or shard_leaderless > 0 or shard_moves > 0 or shard_balance_paused == 1
            or shard_leader_zone_set == 1
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "One node leads {{ $value }} more shards than another"
          description: "Shard leaders have not moved back to a node, although all nodes are up. Run marble doctor."
      # If shards are distributed, learners are ordinary data nodes.
      - alert: MarbleNotVoting
        expr: raft_voter == 0 unless on (job, instance) (raft_learner == 1 and on (job, instance) shards_distributed == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not voting"
          description: "The node has lost its data or was never promoted, so the cluster tolerates fewer failures. Run marble doctor, which reports whether the node regains its vote by itself."
      - alert: MarblePeerUnreachable
        expr: raft_peer_connected == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.peer }}"
          description: "The peer is down, or the network or its credentials prevent a connection. Run marble doctor."
      - alert: MarbleFollowerBehind
        expr: raft_peer_lag_entries > 100000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} lags by {{ $value | humanize }} log entries"
          description: "Check the follower's disk and network, and the leader's transfer_bytes_per_second."
      - alert: MarbleDiskFillsUp
        expr: data_disk_free_bytes / data_disk_bytes < 0.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value | humanizePercentage }} of the disk of {{ $labels.instance }} is free"
          description: "Enlarge the disk, or compact or drop tables."
      - alert: MarbleDiskFull
        expr: data_disk_free_bytes / data_disk_bytes < 0.05
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is almost full: {{ $value | humanizePercentage }} is free"
          description: "The node rejects writes when its disk is full. Free space, enlarge the disk, or drop a table."
      - alert: MarbleFilesDamaged
        expr: table_files_damaged > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has corrupt table files"
          description: "The node could not repair them from another node. Check the disk, and run marble store verify."
      - alert: MarbleDiskSlow
        expr: histogram_quantile(0.99, rate(log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 log sync latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "Slow syncs delay commits and can cause elections. Check the disk."
      - alert: MarbleWritersSlowed
        expr: rate(table_write_pause_seconds_total[5m]) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is throttling writes"
          description: "Rows arrive faster than the node can write table files. Reduce the write rate, or use a faster disk."
      - alert: MarbleCertificateEnds
        expr: flight_server_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Renew the certificate. The node reloads it without a restart."
      - alert: MarbleCredentialsNotReloaded
        expr: increase(credentials_reload_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} failed to reload its credentials"
          description: "A changed certificate, key or access list is invalid, so the previous one remains in use. The node's log names the file."
      - alert: MarbleBackupOld
        expr: time() - max by (job) (backup_last_success_timestamp_seconds) > 26 * 3600
        labels: {severity: warning}
        annotations:
          summary: "The last successful backup is {{ $value | humanizeDuration }} old"
          description: "Check the job that runs marble backup."
      - alert: MarbleBackupMissing
        expr: count by (job) (marble_info and marble_info offset 26h) unless on (job) backup_last_success_timestamp_seconds
        labels: {severity: warning}
        annotations:
          summary: "The cluster has no recorded backup"
          description: "Schedule a job that runs marble backup."
      - alert: MarbleArchiveBehind
        expr: min by (job, archive, location) (archive_lag_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: "The log archive in {{ $labels.location }} is {{ $value | humanizeDuration }} behind"
          description: "Check that marble archive is running and can reach its storage."
      - alert: MarbleArchiveGap
        expr: min by (job, archive, location) (archive_missing_entries) > 0
        labels: {severity: critical}
        annotations:
          summary: "The log archive in {{ $labels.location }} is missing {{ $value }} entries"
          description: "Later points in time cannot be restored until the next backup. Run marble backup."
      # Every data node reports the views. A node without a leader may report an outdated state.
      - alert: MarbleViewFailing
        expr: min by (job, view) (view_failed and on (job, instance) raft_has_leader{group="1"} == 1) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The materialized view {{ $labels.view }} cannot be refreshed"
          description: "The view keeps its last correct rows. The system flight materialized_views has the error."
      - alert: MarbleViewLagging
        expr: |
          min by (job, view) (
            view_lag_seconds and view_failed == 0 and on (job, instance) raft_has_leader{group="1"} == 1
          ) > 2 * max by (job, view) (
            (view_refresh_interval_seconds + view_upstream_interval_seconds) or view_refresh_interval_seconds
          ) + 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The materialized view {{ $labels.view }} is {{ $value | humanizeDuration }} behind"
          description: "Refreshes are blocked, or slower than the writes. Run marble doctor."
      - alert: MarbleViewLateRows
        expr: min by (job, view) (view_late_rows and on (job, instance) raft_has_leader{group="1"} == 1) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The materialized view {{ $labels.view }} has ignored rows whose bucket was frozen"
          description: "Run REFRESH MATERIALIZED VIEW with FROM and TO, as in late_from and late_to of the system flight materialized_views. If the view does not return the bounds of its windows, look that range up in its source instead."
      - alert: MarbleWatermarkStalled
        expr: min by (job, view) (view_watermark_stall_seconds and on (job, instance) raft_has_leader{group="1"} == 1) > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Rows arrive, but the watermark of the materialized view {{ $labels.view }} does not advance"
          description: "Its windows stay open. See held_by in the system flights materialized_views and watermarks."
      # Every data node reports the sources. A node without a leader would report them as silent.
      - alert: MarbleSourceFailing
        expr: |
          max by (job, source) (
            source_state{state=~"failed|silent|retrying|starting"} and on (job, instance) raft_has_leader{group="1"} == 1
          ) unless on (job, source) source_state{state=~"copying|following|degraded|rejecting"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The source {{ $labels.source }} is not following its upstream"
          description: "Its tables are outdated, and a PostgreSQL upstream retains its log. Run marble doctor to see the error."
      - alert: MarbleSourceStopped
        expr: |
          max by (job, source) (
            source_state{state=~"stopped|paused|dropping"} and on (job, instance) raft_has_leader{group="1"} == 1
          )
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The source {{ $labels.source }} is stopped, paused or not yet dropped"
          description: "PostgreSQL retains its log, and Kafka's messages expire. Resume or drop the source; marble doctor shows how."
      - alert: MarbleSourceLagging
        expr: |
          min by (job, source) (
            source_lag_seconds and on (job, instance, source) source_state{state=~"copying|following|degraded|rejecting"}
          ) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The source {{ $labels.source }} is {{ $value | humanizeDuration }} behind"
          description: "Check whether source_backlog falls. If not, the source waits, or it is slower than the upstream."
      - alert: MarbleSourceTableStopped
        expr: |
          max by (job, source) (source_problems{kind="stopped_table"} and on (job, instance) raft_has_leader{group="1"} == 1) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The source {{ $labels.source }} does not follow {{ $value }} of its tables"
          description: "These tables and their views are outdated. Run marble doctor to see the remedy."
      - alert: MarbleSourceWaiting
        expr: |
          max by (job, source) (source_problems{kind="waiting"} and on (job, instance) raft_has_leader{group="1"} == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The source {{ $labels.source }} waits for a lock or a transaction upstream"
          description: "Run marble doctor to see what it waits for."
      - alert: MarbleSourceRejectingMost
        expr: |
          max by (job, source) (source_problems{kind="rejecting"} and on (job, instance) raft_has_leader{group="1"} == 1) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The source {{ $labels.source }} rejects over 90% of its messages"
          description: "Run marble doctor to see the reason. After a repair, load the messages with --replay."
      - alert: MarbleSourceInexact
        expr: |
          max by (job, source) (
            source_problems{kind=~"conflict|inexact_sinks|missed_deletes"} and on (job, instance) raft_has_leader{group="1"} == 1
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: "Rows of the source {{ $labels.source }} may be repeated or missing"
          description: "Run marble doctor to see the table and the cause."
      - alert: MarbleSourceRejecting
        expr: max by (job, source) (increase(source_rejected_rows_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "The source {{ $labels.source }} has rejected messages"
          description: "Its error table has the messages and the reasons."
      - alert: MarbleSinkFailing
        expr: |
          max by (job, sink) (
            sink_state{state=~"failed|silent|retrying|starting"} and on (job, instance) raft_has_leader{group="1"} == 1
          ) unless on (job, sink) sink_state{state=~"copying|following|degraded"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The sink {{ $labels.sink }} is not delivering"
          description: "Its destination is outdated. Run marble doctor to see the cause and the remedy."
      # A sink that runs regularly with --once is stopped most of the time, so only its lag counts.
      - alert: MarbleSinkStopped
        expr: |
          min by (job, sink) (
            sink_lag_seconds and on (job, instance, sink) sink_state{state=~"stopped|paused|dropping"}
            and on (job, instance) raft_has_leader{group="1"} == 1
          ) > 1800
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The sink {{ $labels.sink }} is stopped and {{ $value | humanizeDuration }} behind"
          description: "Its changes use disk space in the cluster. Resume or drop the sink; marble doctor shows how."
      # This also covers a sink that alternates between retrying and following, without ever committing.
      - alert: MarbleSinkLagging
        expr: |
          min by (job, sink) (sink_problems{kind="behind"} and on (job, instance) raft_has_leader{group="1"} == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The sink {{ $labels.sink }} is far behind"
          description: "Check whether sink_rows_total grows. If not, look for a lock or an outage at the destination."
      - alert: MarbleSinkNettedExpiry
        expr: |
          min by (job, sink) (sink_problems{kind="netted_expiry"} and on (job, instance) raft_has_leader{group="1"} == 1) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The sink {{ $labels.sink }} may have missed rows that came and went between two refreshes"
          description: "Compare the destination with the rows' origin. Deliver a view with the table's retention column or primary key, and without a filter that drops aged rows."
      - alert: MarbleSinkNearLimit
        expr: |
          min by (job, sink) (sink_problems{kind="near_limit"} and on (job, instance) raft_has_leader{group="1"} == 1) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The sink {{ $labels.sink }} has used over half of its limit for retained changes"
          description: "Beyond the limit, it needs a new copy. Let it catch up, or give its table keep_changes and a larger keep_changes_bytes."
