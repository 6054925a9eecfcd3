internal import MarbleFlight
internal import MarbleFlightSQL
internal import MarbleSQLProcess

extension ServerAction {
    /// What `list_actions` says about an action, and the table in `docs/reference/actions.md`.
    struct Declaration {
        /// What it does, in a sentence.
        var purpose: String
        /// The keys of its body; empty where it takes none.
        var body = ""
        /// What only the manual has room for, in Markdown.
        var details = ""
        /// What it answers, in Markdown.
        var result: String

        var summary: String { body.isEmpty ? purpose : "\(purpose.dropLast()): \(body)." }
    }

    var declaration: Declaration {
        switch self {
        case .tables:
            Declaration(
                purpose: "Lists the tables with their columns and sizes.", body: #"{"usage"}"#,
                details:
                    "If `usage` is true, a table with views, sinks or retention also has its [`usage`](../formats/sources.md#usage-of-a-table)",
                result:
                    #"`{"tables": [{"name", "rows", "bytes", "primary_key": [column], "partition_by": [column] or null, "columns": [{"name", "type", "nullable"}]}]}`; a table with options also has `"options": {option: value}`"#
            )
        case .createTable:
            Declaration(
                purpose: "Creates a table.",
                body:
                    #"{"table", "schema": base64 of the IPC schema message, "primary_key": [column, …]}"#,
                details:
                    "In Python, `schema.serialize()` returns the schema message. If `primary_key` is omitted, the key is taken from the schema's metadata",
                result: #"`{"table", "index"}`"#)
        case .dropTable:
            Declaration(
                purpose: "Drops a table and its rows.", body: #"{"table"}"#,
                details:
                    "Disk space is reclaimed once no read uses the table; on a busy cluster, at the next snapshot",
                result: #"`{"table", "index"}`"#)
        case .truncateTable:
            Declaration(
                purpose: "Deletes all rows of a table.", body: #"{"table"}"#,
                details:
                    "The rows are deleted atomically. Open write streams to the table fail with `NOT_FOUND`",
                result: #"`{"table", "index", "rows"}`"#)
        case .alterTable:
            Declaration(
                purpose: "Renames a table, changes its columns or options, or partitions it.",
                body:
                    #"{"table", "rename_to"}, {"table", "partition_by": "a,b"}, {"table", "set": {option: value}, "reset": [option], "dry_run"}, {"table", "add_index" or "add_unique_index" or "add_unique": {"name", "columns"}}, {"table", "drop_index" or "drop_constraint": {"name"}}, or {"table", "schema", "renamed": {new: old}, "defaults": base64 of an IPC stream with one row}"#,
                details:
                    "`schema` is encoded as for `create_table`. `renamed` maps new column names to old ones, and `defaults` holds the values of added columns. Columns are matched by name, and omitted columns are dropped. With `columns_unchanged_since`, a log index, the change fails if the columns have changed after that index. Adding, dropping and renaming columns changes only metadata, and open write streams continue. A new type or `NOT NULL` rewrites the table, and open write streams continue if their schema still fits. `partition_by` partitions an ordinary table by primary key columns, or by `*` if it has no primary key. `set` and `reset` change the table's options; with `dry_run`, they are only validated, and `index` is null. `add_index`, `add_unique_index`, `add_unique`, `drop_index` and `drop_constraint` change one index or constraint, as the SQL statements do",
                result:
                    #"`{"table", "index"}`; for options also `rows`, the number of rows that a new or shorter retention period removes"#
            )
        case .writeTables:
            Declaration(
                purpose: "Writes to several tables atomically, in the order given.",
                body:
                    #"{"writes": [{"table", "operation", "rows": base64 of an IPC stream}, …], "truncate", "positions": [{"name", "expected", "value", "remove"}], "transaction", "unchanged_since", "unchanged_tables"}"#,
                details:
                    "`unchanged_since` and `unchanged_tables` work as in the [batch options](../usage/writing.md#batch-options). The other keys are described under [Named positions](../usage/positions.md)",
                result: #"`{"index", "rows"}`; in a transaction only `rows`"#)
        case .positions:
            Declaration(
                purpose: "Returns named positions.", body: #"{"names"}"#,
                details:
                    "Without `names`, it returns all [positions](../usage/positions.md) that the caller may read. A position that is not set is omitted",
                result: #"`{"positions": [{"name", "value", "index"}]}`"#)
        case .widenColumns:
            Declaration(
                purpose: "Widens columns of a table that has the option add_columns.",
                body:
                    #"{"table", "schema": base64 of an IPC schema message with some of its columns}"#,
                details:
                    "Each column takes only those parts of the given type that [lose nothing](../usage/json-feeds.md#schema-changes), and keeps its others",
                result:
                    #"`{"notes": [string]}`, with a note for each column whose widening was refused"#
            )
        case .holdChanges:
            Declaration(
                purpose:
                    "Reads, creates, advances or removes the hold that retains a sink's changes.",
                body:
                    #"{"name"}, {"name", "table"}, {"name", "id", "delivered", "offered"}, {"name", "id", "appends"}, or {"name", "remove": true}"#,
                details: "See [Holds](../formats/holds.md)",
                result:
                    #"`{"id", "table", "delivered", "offered", "appends", "warning", "warning_is_new", "updates", "deletes", "unchecked_aging"}`; without a hold, `{}`"#
            )
        case .materializedViews:
            Declaration(
                purpose: "Lists the materialized views with their state and dependencies.",
                result:
                    #"`{"views": [{"view", "state", "lag_seconds", "refresh", "sources": [table], "source_columns": [{"table", "columns"}], "inlined_views": [view], "freezes"}]}`; `freezes` is true with `freeze_after`, a failed view also has `"error"`, a view that reads a failed one `"upstream_failed": true`, a view that reads a paused one `"upstream_paused": true`, and a view whose lag exceeds twice the intervals of its chain by a second `"late": true`, or by a minute also `"overdue": true`"#
            )
        case .sources:
            Declaration(
                purpose: "Lists the sources, with their state.",
                result:
                    #"`{"sources": [{"source", "kind", "state", "position", "lag_seconds", "backlog", "rows", "rejected_rows", "error", "reported_at_ms", "stopped_tables", "problems": [{"kind", "table", "message"}], "omitted_problems", "declared", "node", "only_node", "tables"}]}`, as in the [system flight](system-flights.md#sources); `omitted_problems` counts the [problems](../operations/monitoring.md#problems-of-a-running-source) that are not listed; `only_node` is null unless exactly one of several running data nodes can run a declared source"#
            )
        case .sinks:
            Declaration(
                purpose: "Lists the sinks, with their state and retained changes.",
                result:
                    #"`{"sinks": [{"sink", "kind", "table", "state", "declared", "node", "only_node", "position", "lag_seconds", "retained_bytes", "limit_bytes", "rows", "error", "reported_at_ms", "problems": [{"kind", "critical", "message", "remedy"}]}]}`, as in the [system flight](system-flights.md#sinks); `only_node` is as in `sources`"#
            )
        case .status:
            Declaration(
                purpose: "Reports the current leader and this node's log and apply progress.",
                result: "[Status](#status)")
        case .health:
            Declaration(
                purpose: "Reports the health of this node and its components.",
                result:
                    #"`{"healthy", "ready", "components": {name: {"healthy", "reason"}}}`: [Health](#health)"#
            )
        case .metrics:
            Declaration(
                purpose: "Returns this node's metrics.",
                result:
                    #"`{"counters": {name: count}, "metrics": [{"name", "kind", "labels": {}, "value"}]}`; histograms have `count` and `sum` instead of `value` ([metrics](../reference/metrics.md))"#
            )
        case .setLogLevel:
            Declaration(
                purpose: "Sets this node's log level until it restarts.",
                body: #"{"component", "level"}"#,
                details: "If `component` is omitted, the level applies to all components",
                result: #"`{"levels": {component: level}}`"#)
        case .settings:
            Declaration(
                purpose: "Lists this node's settings and whether each can change at run time.",
                result:
                    #"`{"node_id", "config_file", "settings": [{"setting", "value", "source", "can_change"}]}`. `source` is `flag`, `environment`, `file`, `default`, `program` (set by a Swift program that embeds the node) or `changed`"#
            )
        case .changeSetting:
            Declaration(
                purpose: "Changes a setting on this node until it restarts.",
                body: #"{"setting", "value"}"#,
                details:
                    "`value` is a JSON value as in the [configuration file](../reference/configuration.md#change-settings-while-a-node-runs), or a string",
                result: #"`{"node_id", "setting", "value", "previous", "notes": [text]}`"#)
        case .reloadSettings:
            Declaration(
                purpose:
                    "Reloads this node's configuration and applies the settings that can change at run time.",
                result:
                    #"`{"node_id", "changed": [{"setting", "value"}], "waiting": [{"setting", "value"}]}`: `waiting` lists the settings that require a restart"#
            )
        case .pin:
            Declaration(
                purpose: "Pins a snapshot of the current state for later reads by its index.",
                body: #"{"seconds", "index"}"#,
                details:
                    "`seconds` defaults to 300 and is at most 86,400. Specify `index` to extend an existing pin; a pin is never shortened",
                result:
                    #"`{"index", "until"}`: every node retains [the snapshot](../usage/reading.md#pinned-snapshots) at this index"#
            )
        case .unpin:
            Declaration(
                purpose: "Releases a pinned snapshot.", body: #"{"index"}"#,
                result: #"`{"index"}`"#)
        case .pinBackup:
            Declaration(
                purpose: "Pins a snapshot for a backup.", body: #"{"seconds", "index"}"#,
                details:
                    "Used by `marble backup`. Like `pin`, but with a separate limit of 16 pins",
                result: #"`{"index", "until"}`"#)
        case .unpinBackup:
            Declaration(
                purpose: "Releases the pinned snapshot of a backup.", body: #"{"index"}"#,
                result: #"`{"index"}`"#)
        case .recordBackup:
            Declaration(
                purpose: "Records on this node that a backup has succeeded.",
                details: "Used by `marble backup` to set `backup_last_success_timestamp_seconds`",
                result: #"`{"time"}`"#)
        case .retainLog:
            Declaration(
                purpose: "Retains this node's log from an index on, for five minutes.",
                body: #"{"archive", "location", "index", "lag_seconds", "missing_entries"}"#,
                details:
                    "Used by `marble archive`. `archive` is the archive's ID; `location` and the last two values are for metrics. At most `archive_log_bytes` are retained",
                result: #"`{"first_index", "commit_index"}` of this node's log"#)
        case .resumeExpiry:
            Declaration(
                purpose: "Lets rows and changes expire again in a restored cluster.",
                details: "See [Suspend expiry](../operations/restore.md#suspend-expiry)",
                result: #"`{"was_suspended"}`"#)
        case .compact:
            Declaration(
                purpose: "Compacts a table's files, discarding overwritten and deleted rows.",
                body: #"{"table"}"#,
                details:
                    "The action returns immediately, and every node compacts in the background",
                result: #"`{"table", "index"}`"#)
        case .discardLog:
            Declaration(
                purpose: "Starts to replace this node's applied log entries with a snapshot.",
                body: #"{"index", "forget_imports"}"#,
                details:
                    "`index` is the last entry that must be discarded, by default the last applied one. Repeat the action with the returned `index` until `discarded` is true. With `forget_imports`, the node omits the [import ledger](../formats/snapshot.md#import-ledger) from its snapshots until it restarts, and [writes only entries that 0.5.0 can apply](../operations/downgrading.md#discarding-the-log) when it refreshes views",
                result:
                    #"`{"node_id", "index", "first_index", "discarded", "reason"}`. `reason` explains why entries through `index` remain, or is null"#
            )
        case .cancelStatement:
            Declaration(
                purpose: "Cancels a SQL statement that is running on this node.", body: #"{"id"}"#,
                details:
                    "The system flight `statements` lists the IDs. A change that is already committing completes",
                result: #"`{"id"}`"#)
        case .rollbackTransaction:
            Declaration(
                purpose: "Rolls back a transaction that is open on this node.", body: #"{"id"}"#,
                details:
                    "The system flight `transactions` lists the IDs. The client's later statements in the transaction fail",
                result: #"`{"id"}`"#)
        case .scrub:
            Declaration(
                purpose:
                    "Reports how far this node has verified its files, and the damage that it found.",
                result:
                    #"`{"node_id", "state", "age_ms", "passes", "error", "current", "last"}`. `state` is `off`, `idle` or `running`. `age_ms` is the time since the last complete pass, or null. `current` and `last` are null, or describe a pass as `{"files", "bytes", "damaged_files", "damage": [text]}`"#
            )
        case .startScrub:
            Declaration(
                purpose: "Starts a scrubbing pass on this node.",
                details: "A running pass starts again from the first file", result: "As for `scrub`"
            )
        case .session:
            Declaration(
                purpose: "Returns the last sequence number that a write session committed.",
                body: #"{"session", "table"}"#,
                details:
                    "With `table`, it fails if the session has written to another table. See [sessions](../usage/writing.md#sessions)",
                result:
                    #"`{"session", "last_sequence", "index"}`: `index` is the log index of the session's last write. The values are null if the session has not written. For a session of `marble import`, `retained` states whether they survive its eviction"#
            )
        case .transferLeadership:
            Declaration(
                purpose: "Transfers leadership to another node.",
                body: #"{"node_id"}"#,
                details: "If `node_id` is omitted, the most up-to-date node is chosen",
                result: #"`{"leader": {"node_id"}}`"#)
        case .addMember:
            Declaration(
                purpose: "Adds a node as a non-voting learner.", body: #"{"endpoint", "witness"}"#,
                details:
                    "Replication begins when the node is started with [`join`](../reference/configuration.md). Set `witness` to `true` to add a [witness](../operations/witness.md)",
                result: "Same as `members`, plus the new member's `node_id`")
        case .promoteMember:
            Declaration(
                purpose: "Promotes a learner that has caught up to a voter.",
                body: #"{"node_id", "dry_run"}"#,
                details:
                    "With `dry_run` set to `true`, this action, `remove_member` and `replace_member` only report the resulting membership, or why the change would be rejected",
                result: "Same as `members`, after the change completes")
        case .removeMember:
            Declaration(
                purpose: "Permanently removes a node from the cluster.",
                body: #"{"node_id", "dry_run"}"#,
                details:
                    "Rejected if the cluster would lose its quorum. In a distributed cluster, the action first waits until the node's shards have moved, which can take hours; it is safe to repeat",
                result: "Same as `members`, after the change completes")
        case .replaceMember:
            Declaration(
                purpose: "Promotes a learner and removes another node in one membership change.",
                body: #"{"node_id", "by", "dry_run"}"#,
                details: "Node `by` replaces node `node_id`", result: "Same as `members`")
        case .balance:
            Declaration(
                purpose:
                    "Reports the placement of shards on nodes, and the planned and running moves.",
                details:
                    "Any node answers from its latest view of the cluster, even without a quorum",
                result:
                    #"`{"distributed", "paused", "balanced", "shard_count", "shard_replicas", "view_age_ms", "view_current", "nodes", "shards", "moves", "problems"}`"#
            )
        case .pauseBalance:
            Declaration(
                purpose: "Stops the cluster from starting shard moves and splits.",
                details:
                    "Running moves complete. Until `resume_balance`, lost replicas are not rebuilt, and nodes with shards cannot be removed",
                result: #"`{"paused": true}`"#)
        case .resumeBalance:
            Declaration(
                purpose: "Lets the cluster start shard moves and splits again.",
                result: #"`{"paused": false}`"#)
        case .recoverShards:
            Declaration(
                purpose:
                    "Removes permanently lost nodes without draining them, and recovers the shards that have lost their quorum.",
                body: #"{"lost": [node ID, …], "dry_run"}"#,
                details:
                    "Used by `marble recover`, and can lose data. With `dry_run` set to `true`, it only reports what remains of each shard. Rejected if one of the nodes is running",
                result:
                    #"`{"lost", "recovered", "shards": [{"shard", "remaining", "down", "survivor", "copy", "stale_index", "rows"}], "removed_earlier"}`. `copy` is `current`, `stale` or `none`. `survivor` is null if the shard keeps a majority of its replicas. A [repetition](../operations/recovery.md#repeat-a-recovery) reports earlier losses, or lists the nodes in `removed_earlier`"#
            )
        case .shardMap:
            Declaration(
                purpose:
                    "Reports the nodes of each shard, so that a client can call them directly.",
                body: #"{"table"}"#,
                details:
                    "If `table` is omitted, the result has no `table`, `schema`, `primary_key` and `partition_by`. Any node answers any call, so an outdated map costs only a hop",
                result:
                    #"`{"node_id", "distributed", "table", "schema", "primary_key", "partition_by", "shard_count", "split_count", "nodes": [{"node_id", "client_endpoint", "incarnation", "draining"}], "shards": [{"shard", "nodes": [node ID]}]}`"#
            )
        case .members:
            Declaration(
                purpose: "Lists the cluster's members and its quorum size.",
                result:
                    #"`{"members": [{"node_id", "endpoint", "kind", "witness"}], "voters", "majority", "copies"}`. `kind` is `voter`, `learner`, or `leaving` during a membership change. `witness` is present only for a [witness](../operations/witness.md). `copies` is the number of voters that store tables"#
            )
        }
    }
}

extension ServerAction {
    static var manualTables: [ManualTable] {
        [
            ManualTable(
                name: "actions",
                columns: ["action", "role", "description and request body", "result"],
                rows: allCases.map { action in
                    let declaration = action.declaration
                    let body = declaration.body.isEmpty ? "" : ": `\(declaration.body)`"
                    return [
                        "`\(action.rawValue)`", action.requiredRole.rawValue,
                        ManualTable.text(
                            "\(declaration.purpose.dropLast())\(body).", declaration.details),
                        declaration.result,
                    ]
                }),
            ManualTable(
                name: "actions of Flight and SQL", columns: ["action", "description"],
                rows: (FlightPins.standardActions + FlightSQLAction.types).map {
                    ["`\($0.type)`", String($0.description.dropLast())]
                }),
        ]
    }
}
