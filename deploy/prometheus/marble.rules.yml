# Alerts for the nodes that Prometheus scrapes as the job "marble".
groups:
  - name: marble
    rules:
      - alert: MarbleNodeDown
        expr: up{job="marble"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} doesn't answer"
      - alert: MarbleNoLeader
        expr: raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader: a majority is gone, or the node is cut off, and writes fail there"
      - alert: MarbleNotVoting
        expr: raft_voter == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} doesn't vote: it has lost data or was never promoted, so fewer nodes may fail"
      - alert: MarblePeerUnreachable
        expr: raft_peer_connected == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} doesn't reach {{ $labels.peer }}"
      - alert: MarbleFollowerBehind
        expr: raft_peer_lag_entries > 100000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} is {{ $value }} entries behind, and doesn't catch up"
      - alert: MarbleDiskFillsUp
        expr: data_disk_free_bytes / data_disk_bytes < 0.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of {{ $labels.instance }}'s disk is free"
      - alert: MarbleDiskFull
        expr: data_disk_free_bytes / data_disk_bytes < 0.05
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}'s disk is full: {{ $value | humanizePercentage }} is free"
      - alert: MarbleFilesDamaged
        expr: table_files_damaged > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}'s disk has damaged files of tables, and no other node has given good ones"
      - alert: MarbleDiskSlow
        expr: histogram_quantile(0.99, rate(log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}'s disk takes {{ $value | humanizeDuration }} to make a write durable"
      - alert: MarbleWritersSlowed
        expr: rate(table_write_pause_seconds_total[5m]) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} holds up writes, as its disk doesn't keep up with new rows"
      - alert: MarbleCertificateEnds
        expr: flight_server_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}'s certificate ends in {{ $value | humanizeDuration }}"
      - alert: MarbleCredentialsNotReloaded
        expr: increase(credentials_reload_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't use a changed certificate, key or access list, and goes on with the old one"
      - alert: MarbleBackupOld
        expr: time() - max by (job) (backup_last_success_timestamp_seconds) > 26 * 3600
        labels: {severity: warning}
        annotations:
          summary: "The last successful backup is {{ $value | humanizeDuration }} old"
      - alert: MarbleArchiveBehind
        expr: min by (job, archive) (archive_lag_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: "The log archive {{ $labels.archive }} is {{ $value | humanizeDuration }} behind: check marble archive and its storage"
      - alert: MarbleArchiveGap
        expr: archive_missing_entries > 0
        labels: {severity: critical}
        annotations:
          summary: "The log archive in {{ $labels.location }} lacks {{ $value }} entries: run marble backup, or later points in time cannot be restored"
