extension MetricCatalog {
    static let node = [
        gauge("log_bytes", meaning: "Disk space used by the Raft log."),
        gauge("snapshots_bytes", meaning: "Disk space used by snapshots."),
        gauge("table_files_bytes", meaning: "Disk space used by table files."),
        gauge("data_disk_bytes", meaning: "Size of the file system that holds the data directory."),
        gauge(
            "data_disk_free_bytes",
            meaning: "Free space on the file system that holds the data directory."),
        gauge(
            "process_resident_memory_bytes", meaning: "Resident memory of the process.",
            details: "Linux only"),
        gauge(
            "memory_limit_bytes", by: "pool", meaning: "Size of the memory account.",
            details:
                "The pools are `clients`, `unread` for the input of paused streams, and `forwarded` for the requests of other nodes"
        ),
        gauge(
            "memory_reserved_bytes", by: "pool", "purpose",
            meaning: "Memory that requests have reserved.",
            details:
                "The purposes are `statement`, `parameters`, `upload`, `result`, `cursor`, `transaction`, `subscriber` and `connection`"
        ),
        gauge(
            "memory_buffer_bytes", by: "place",
            meaning: "Arrow buffers of at least 4 KiB that the node has allocated.",
            details: "The place is `heap`, or `files` for those that exceed the memory budget"),
        gauge("memory_waiters", by: "pool", meaning: "Requests that are waiting for memory."),
        counter(
            "memory_refusals", by: "pool", "purpose", "cause",
            meaning: "Reservations of memory that were refused.",
            details: "The cause is `busy` or `too_large`"),
        gauge(
            "process_open_fds",
            meaning: "Open file descriptors, including connections."),
        gauge("process_max_fds", meaning: "Maximum number of open file descriptors."),
        gauge(
            "peer_path_up", by: "peer", "address",
            meaning: "1 if a network path to a peer responds, otherwise 0.",
            details:
                "Path metrics exist for peers with `peer_addresses`, and cover the connections that this node has opened"
        ),
        gauge(
            "peer_path_round_trip_seconds", by: "peer", "address",
            meaning: "Smoothed round-trip time of a network path.",
            details: "Absent while the path is down"),
        counter(
            "peer_path_sent_bytes", by: "peer", "address",
            meaning: "Bytes sent on a network path, including framing and duplicates."),
        counter(
            "peer_path_received_bytes", by: "peer", "address",
            meaning: "Bytes received on a network path, including framing and duplicates."),
        counter(
            "peer_path_failovers", by: "peer", "address",
            meaning: "Times that a connection moved its traffic from a network path to another."),
        gauge(
            "rdma_listening", meaning: "1 if the node accepts RDMA connections, otherwise 0.",
            details: "Only if `rdma` is not `off`"),
        gauge(
            "rdma_connections", meaning: "Open RDMA connections to and from other nodes.",
            details: "Only if `rdma` is not `off`"),
        gauge(
            "rdma_failing_peers", by: "reason",
            meaning:
                "Peers that this node can't reach over RDMA; with `auto`, it uses TCP for them.",
            details:
                "The reasons are `library_missing`, `no_device`, `locked_memory`, `peer_not_listening`, `unreachable` and `other`"
        ),
        gauge(
            "shards",
            meaning: "Number of shards; 0 until the first partitioned table is created."),
        gauge("shard_leaders", meaning: "Shards that this node leads."),
        gauge("shard_leader_zone_set", meaning: "1 if `leader_zone` is set, otherwise 0."),
        gauge("shard_leaderless", meaning: "Shards on this node for which it knows no leader."),
        gauge("shard_local_replicas", meaning: "Shards of which this node is a replica."),
        gauge(
            "shard_stale_copies",
            meaning: "Shards whose copy on this node has missed a write and is not served."),
        gauge(
            "shards_distributed",
            meaning: "1 if shards are placed on subsets of the nodes, otherwise 0."),
        gauge(
            "shards_unavailable",
            meaning:
                "Shards of the cluster without a quorum, or without a current copy on a live node."),
        gauge(
            "shards_under_replicated",
            meaning:
                "Shards with a quorum that have too few live, current replicas."
        ),
        gauge(
            "shard_moves", by: "state", meaning: "Moves of shard replicas in the cluster.",
            details: "The states are `planned`, `copying` and `switching`"),
        gauge(
            "shard_move_remaining_bytes",
            meaning:
                "Estimated bytes that the cluster's planned and running moves have yet to copy."),
        gauge("shard_balance_paused", meaning: "1 if balancing is paused, otherwise 0."),
        gauge(
            "shard_rows", by: "shard",
            meaning: "Rows of all partitioned tables, per shard on this node."),
        gauge(
            "shard_bytes", by: "shard",
            meaning: "Size of the rows of all partitioned tables, per shard on this node."),
        gauge(
            "cluster_copies", meaning: "Current, intact copies of the data that has the fewest.",
            details:
                "Without shards, the action `metrics` has the `cluster_` metrics only after a recent scrape or `balance`"
        ),
        gauge(
            "cluster_failures_tolerated",
            meaning:
                "Further node failures that the root and every shard tolerate; 0 without a leader."),
        gauge(
            "cluster_healthy",
            meaning: "1 if the root and every shard serve reads and writes, otherwise 0."),
        gauge("node_ready", meaning: "1 if this node can serve clients, otherwise 0."),
        gauge(
            "node_stalled_seconds",
            meaning: "How long this node has made no progress; 0 if it works."),
        gauge("node_broken_links", meaning: "Running members that this node can't reach directly."),
        gauge(
            "node_regaining_vote",
            meaning: "1 while this node regains its vote after losing data, otherwise 0."),
        gauge(
            "scrub_age_seconds", meaning: "Time since the last complete scrubbing pass ended.",
            details: "Absent until the first pass has ended"),
        counter(
            "http_refused_requests", by: "table",
            meaning: "HTTP requests whose body a table has refused.",
            details: "Missing tables, and those after the first 100, have an empty name"),
        counter(
            "http_rejected_rows", by: "table",
            meaning: "Rows of HTTP requests that went to an error table."),
        gauge("tables", meaning: "Number of tables."),
        gauge(
            "table_rows", by: "table", meaning: "Rows per table, for the largest tables.",
            details: "At most 100 tables are reported"),
        gauge(
            "table_bytes", by: "table",
            meaning: "In-memory size of a table's rows, for the largest tables.",
            details: "At most 100 tables are reported"),
        gauge(
            "table_files", by: "level", meaning: "Table files per LSM tree level.",
            details:
                "The runs of each level are about eight times as large as those of the previous level"
        ),
        gauge(
            "table_file_rows", by: "level",
            meaning: "Rows in table files, including overwritten and deleted rows."),
        gauge(
            "table_file_dead_rows", by: "level",
            meaning: "Overwritten or deleted rows in table files."),
        gauge(
            "table_sealed_bytes",
            meaning: "Bytes of in-memory rows waiting to be flushed to table files."),
        gauge(
            "table_memtable_scale",
            meaning:
                "The memtable scale of partitioned tables. It exceeds 1 only in a distributed cluster, or after a restore of its backup."
        ),
        gauge(
            "expiry_suspended",
            meaning: "1 while a restored cluster keeps expired rows and changes, otherwise 0."),
        gauge("table_merging_bytes", meaning: "Bytes of table files waiting for compaction."),
        gauge(
            "table_files_damaged",
            meaning:
                "Corrupt table files on this node that have not yet been repaired from another node."
        ),
        gauge(
            "process_max_mappings",
            meaning:
                "The limit on memory mappings, on Linux. Each table file and index file uses one."),
        counter("scrub_passes", meaning: "Complete scrubbing passes over this node's files."),
        counter("scrub_bytes", meaning: "Bytes that scrubbing has verified."),
        counter(
            "scrub_damaged_files", meaning: "Damaged or missing files that scrubbing has found."),
        gauge(
            "table_files_pinned_bytes",
            meaning: "Bytes of obsolete table files that pinned snapshots keep on the disk."),
        gauge(
            "table_files_held_bytes",
            meaning: "Bytes of obsolete table files that reads and transactions keep on the disk."),
        gauge(
            "table_files_held_seconds",
            meaning: "How long reads and transactions have kept the oldest obsolete table file."),
        gauge("reads_stalled", meaning: "Reads whose client has not read anything for 3 seconds."),
        counter(
            "reads_stalled_cancelled",
            meaning: "Stalled reads that were cancelled to free obsolete table files."),
        counter(
            "table_written_bytes", meaning: "Bytes written to table files, including compaction."),
        counter(
            "table_write_pause_seconds",
            meaning:
                "Time that writes were throttled because writing table files could not keep up."),
        counter(
            "table_key_lookups", by: "result",
            meaning:
                "Key lookups in table files, by result.",
            details:
                "`filtered`: the file's filter excluded the key; `missed`: the file was searched without a match; `found`: the file has the key"
        ),
        gauge("table_index_bytes", meaning: "Size of the index files that tables use."),
        gauge(
            "table_index_files_pending",
            meaning: "Index files that have yet to be opened or built.",
            details: "Lookups scan a table file until its index file is ready"),
        counter("table_index_files_written", meaning: "Index files built or rebuilt."),
        counter(
            "table_index_skipped_batches",
            meaning: "Batches that reads and SQL statements skipped because an index excluded them."
        ),
        counter("read_rows_scanned", meaning: "Rows scanned by reads."),
        counter("read_rows_returned", meaning: "Rows returned by reads."),
        gauge(
            "change_subscriptions", meaning: "Active change subscriptions.",
            details: "See [change data capture](../usage/changes.md)"),
        counter(
            "sql_statements", by: "outcome", meaning: "SQL statements that have finished.",
            details: "The outcomes are `ok`, `failed`, `conflict`, `cancelled` and `timeout`"),
        times(
            "sql_statement_duration",
            meaning: "Duration of SQL statements, including sending the result."),
        gauge("sql_statements_running", meaning: "SQL statements that are running or queued."),
        gauge(
            "postgres_sessions", meaning: "Open sessions of PostgreSQL's clients.",
            details:
                "The metrics of the server's connections and failed authentications include these clients"
        ),
        counter("postgres_logins", meaning: "Successful logins of PostgreSQL's clients."),
        gauge(
            "views", by: "state", meaning: "Number of materialized views.",
            details: "The states are `building`, `current`, `behind`, `failed` and `paused`"),
        gauge(
            "view_position", by: "view",
            meaning: "The log index at which a materialized view equals its query.",
            details:
                "Every data node reports the `view_` metrics for at most 100 views: first the failing and paused ones, then those far behind, then by name"
        ),
        gauge(
            "view_lag_seconds", by: "view",
            meaning: "Age of the oldest change that a materialized view lacks; 0 if it is current.",
            details: "It includes the changes that the views which it reads still lack"),
        gauge(
            "view_refresh_interval_seconds", by: "view",
            meaning: "The `refresh_interval` of a materialized view."),
        gauge(
            "view_upstream_interval_seconds", by: "view",
            meaning: "Sum of the intervals along a materialized view's slowest chain of sources."),
        gauge(
            "view_failed", by: "view",
            meaning: "1 if the last refresh of a materialized view failed, otherwise 0."),
        gauge(
            "view_upstream_failed", by: "view",
            meaning: "1 if a materialized view reads a failed one at any depth, otherwise 0."),
        gauge(
            "view_paused", by: "view", meaning: "1 if a materialized view is paused, otherwise 0."),
        gauge(
            "view_upstream_paused", by: "view",
            meaning: "1 if a materialized view reads a paused one at any depth, otherwise 0."),
        gauge(
            "view_expiry_overdue_seconds", by: "view",
            meaning:
                "Time by which a view with `freeze_after` or an appending sink makes the expiry of rows overdue."
        ),
        gauge(
            "view_retention_conflict", by: "view",
            meaning: "1 if a table's retention conflicts with a view's `freeze_after`, otherwise 0."
        ),
        gauge(
            "view_late_rows", by: "view",
            meaning:
                "1 if a view's frozen buckets lack late rows, which `REFRESH MATERIALIZED VIEW` with `FROM` and `TO` adds, otherwise 0.",
            details: "It also returns to 0 a day after the last late row"),
        gauge(
            "view_watermark_stall_seconds", by: "view",
            meaning:
                "How long rows have arrived without advancing the watermark of a view that closes windows."
        ),
        gauge(
            "view_rows_ahead", by: "view",
            meaning:
                "1 if a table of such a view has received a row from too far in the future in the last day, otherwise 0."
        ),
        gauge(
            "view_rows_examined", by: "view",
            meaning: "Rows that the last refresh of a materialized view examined.",
            details: "During a long refresh, the rows so far"),
        counter(
            "view_refreshes", by: "view",
            meaning: "Refreshes of a materialized view by any node, including builds.",
            details: "A view's counters restart when it is replaced, except for its ignored changes"
        ),
        counter(
            "view_builds", by: "view",
            meaning: "Refreshes that computed a materialized view from all rows of its sources."),
        counter(
            "view_shard_refreshes",
            meaning: "Parts of refreshes that this node has computed for its own shards."),
        counter(
            "view_shard_fallbacks",
            meaning:
                "Refreshes that this node has computed alone because a holder of shards failed or declined."
        ),
        counter(
            "view_shard_turns",
            meaning:
                "Refreshes of a group of views that this node has started for another one, to spread their cost."
        ),
        counter(
            "view_ignored_changes", by: "view",
            meaning: "Changes that a materialized view ignored because their bucket was frozen."),
        gauge(
            "sources", by: "state", meaning: "Number of sources.",
            details:
                "The states are `copying`, `following`, `degraded`, `rejecting`, `retrying`, `failed`, `stopped`, `silent`, `starting`, `paused` and `dropping`"
        ),
        gauge(
            "source_state", by: "source", "state", meaning: "1 for the current state of a source.",
            details:
                "Every data node reports the `source_` metrics for at most 100 sources: first the failed, silent, retrying, degraded and rejecting ones, then those stopped, waiting or far behind, then by name"
        ),
        gauge(
            "source_problems", by: "source", "kind",
            meaning: "Number of a source's current problems.",
            details:
                "As last reported. The kinds are `stopped_table`, `waiting`, `rejecting`, `conflict`, `inexact_sinks` and `missed_deletes`"
        ),
        gauge(
            "source_lag_seconds", by: "source",
            meaning:
                "Age of a source's last committed change while there are further ones, otherwise 0.",
            details: "As last reported; absent if unknown. At least the duration of a current wait"),
        gauge(
            "source_backlog", by: "source",
            meaning:
                "Bytes of PostgreSQL's log, or messages of Kafka, that a source has yet to commit.",
            details: "As last reported; absent if unknown"),
        counter(
            "source_rows", by: "source",
            meaning: "Rows and changes that a source has read since its process started."),
        counter(
            "source_rejected_rows", by: "source",
            meaning:
                "Messages that a source has written to its error table since its process started."),
        gauge(
            "sinks", by: "state", meaning: "Number of sinks.",
            details:
                "The states are `copying`, `following`, `degraded`, `retrying`, `failed`, `stopped`, `silent`, `starting`, `paused` and `dropping`"
        ),
        gauge(
            "sink_state", by: "sink", "state", meaning: "1 for the current state of a sink.",
            details:
                "Every data node reports the `sink_` metrics for at most 100 sinks, chosen like the sources"
        ),
        gauge(
            "sink_problems", by: "sink", "kind",
            meaning: "1 if a sink has a problem of this kind, otherwise 0.",
            details:
                "The kinds are `lost`, `interrupted`, `behind`, `near_limit`, `failed_view`, `paused_view` and `netted_expiry`"
        ),
        gauge(
            "sink_lag_seconds", by: "sink",
            meaning: "Age of a sink's oldest undelivered change or unfinished copy, otherwise 0.",
            details: "Measured by the node; absent if the sink has lost changes"),
        gauge(
            "sink_retained_bytes", by: "sink",
            meaning: "Uncompressed size of the changes that are retained for a sink."),
        gauge(
            "sink_limit_bytes", by: "sink",
            meaning: "Retained size beyond which a sink loses changes."),
        counter(
            "sink_rows", by: "sink",
            meaning: "Rows and changes that a sink has sent since its process started."),
        gauge(
            "backup_last_success_timestamp_seconds",
            meaning: "Unix time at which the last successful backup finished.",
            details: "Absent until `marble backup` has reported to this node"),
        gauge(
            "archive_lag_seconds", by: "archive", "location",
            meaning: "How far a log archive is behind the cluster.",
            details:
                "Normally at most the archiver's `--every` interval plus a few seconds. It keeps growing for a week after the archiver stops"
        ),
        gauge(
            "archive_missing_entries", by: "archive", "location",
            meaning: "Log entries after the newest backup that are missing from an archive.",
            details: "Above 0, later points in time cannot be restored until the next backup"),
        gauge(
            "marble_info", by: "version", meaning: "Always 1; the label holds the MarbleDB version."
        ),
    ]
}
