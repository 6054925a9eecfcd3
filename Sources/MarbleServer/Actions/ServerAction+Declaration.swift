internal import MarbleFlight
internal import MarbleSQL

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
                purpose: "Says which tables there are, with their columns and sizes.",
                result:
                    #"`{"tables": [{"name", "rows", "bytes", "primary_key": [column], "columns": [{"name", "type", "nullable"}]}]}`"#
            )
        case .createTable:
            Declaration(
                purpose: "Creates a table.",
                body:
                    #"{"table", "schema": base64 of the IPC schema message, "primary_key": [column, …]}"#,
                details:
                    "The message is in Python that of `schema.serialize()`. Without `primary_key`, the schema's metadata counts",
                result: #"`{"table", "index"}`"#)
        case .dropTable:
            Declaration(
                purpose: "Removes a table and its rows.", body: #"{"table"}"#,
                details:
                    "The disk space comes back once nobody reads the table, on a busy cluster with the next snapshot",
                result: #"`{"table", "index"}`"#)
        case .truncateTable:
            Declaration(
                purpose: "Removes all rows of a table.", body: #"{"table"}"#,
                details: "They go at once. Streams that write to the table end with `NOT_FOUND`",
                result: #"`{"table", "index", "rows"}`"#)
        case .alterTable:
            Declaration(
                purpose: "Renames a table, or gives it other columns.",
                body:
                    #"{"table", "rename_to"}, or {"table", "schema", "renamed": {new: old}, "defaults": base64 of an IPC stream with one row}"#,
                details:
                    "`schema` is as for `create_table`; `renamed` has the former names of columns, `defaults` what new columns hold. Columns are found by name; others go. Streams that write to a table with changed columns end with `NOT_FOUND`",
                result: #"`{"table", "index"}`"#)
        case .writeTables:
            Declaration(
                purpose: "Writes to several tables at once, or not at all.",
                body:
                    #"{"writes": [{"table", "operation", "rows": base64 of an IPC stream}, …], "unchanged_since", "unchanged_tables"}"#,
                details: "The others are [a batch's options](../usage/writing.md#options-of-a-batch)",
                result: #"`{"index", "rows"}`"#)
        case .status:
            Declaration(
                purpose: "Says who leads, and how far this node's log and state are.",
                result: "[Status](#status)")
        case .health:
            Declaration(
                purpose: "Says whether this node and its parts are well, and why not.",
                result:
                    #"`{"healthy", "ready", "components": {name: {"healthy", "reason"}}}`: [Health](#health)"#
            )
        case .metrics:
            Declaration(
                purpose: "Says this node's metrics.",
                result:
                    #"`{"counters": {name: count}, "metrics": [{"name", "kind", "labels": {}, "value"}]}`; histograms have `count` and `sum` instead of `value` ([metrics](../reference/metrics.md))"#
            )
        case .setLogLevel:
            Declaration(
                purpose: "Changes what this node logs until it stops.",
                body: #"{"component", "level"}"#,
                details: "Without `component`, all parts have the level",
                result: #"`{"levels": {component: level}}`"#)
        case .settings:
            Declaration(
                purpose: "Says this node's settings, and which can change while it runs.",
                result:
                    #"`{"node_id", "config_file", "settings": [{"setting", "value", "source", "can_change"}]}`. `source` is `flag`, `environment`, `file`, `default`, `program` (a Swift program that runs the node) or `changed`"#
            )
        case .changeSetting:
            Declaration(
                purpose: "Changes a setting of this node until it stops.",
                body: #"{"setting", "value"}"#,
                details:
                    "The value is as in the [configuration file](../reference/configuration.md#change-settings-while-a-node-runs), or a text",
                result: #"`{"node_id", "setting", "value", "previous", "notes": [text]}`"#)
        case .reloadSettings:
            Declaration(
                purpose:
                    "Reads this node's settings anew, and takes what can change while it runs.",
                result:
                    #"`{"node_id", "changed": [{"setting", "value"}], "waiting": [{"setting", "value"}]}`: `waiting` has those that need a restart"#
            )
        case .pin:
            Declaration(
                purpose: "Keeps the state of now for a while, to be read by its index.",
                body: #"{"seconds", "index"}"#,
                details:
                    "`seconds` is 300 by default, and up to 86,400. `index` names a state that is kept already, for longer; its time is never shortened",
                result:
                    #"`{"index", "until"}`: all nodes keep [the state](../usage/reading.md#one-moment) at this index"#
            )
        case .unpin:
            Declaration(
                purpose: "Lets go of a state that pin keeps.", body: #"{"index"}"#,
                result: #"`{"index"}`"#)
        case .compact:
            Declaration(
                purpose: "Merges a table's files, without overwritten and deleted rows.",
                body: #"{"table"}"#, details: "All nodes do, after the answer",
                result: #"`{"table", "index"}`"#)
        case .session:
            Declaration(
                purpose: "Says how far a session of numbered batches is.",
                body: #"{"session"}"#, details: "See [sessions](../usage/writing.md#sessions)",
                result:
                    #"`{"session", "last_sequence", "index"}`: `index` is that of its last write. Null where it has written nothing"#
            )
        case .transferLeadership:
            Declaration(
                purpose: "Hands the leadership over.",
                body: #"{"node_id"}"#, details: "Without it, to the most up-to-date node",
                result: #"`{"leader": {"node_id"}}`"#)
        case .addMember:
            Declaration(
                purpose: "Adds a node that doesn't vote yet.", body: #"{"endpoint", "witness"}"#,
                details:
                    "It follows once it is started with [`join`](../reference/configuration.md). With `true` as `witness` it [keeps no tables](../operations/operating.md#a-third-vote-without-a-third-copy)",
                result: "As `members`, with the new member's `node_id`")
        case .promoteMember:
            Declaration(
                purpose: "Lets a node vote that has caught up.", body: #"{"node_id", "dry_run"}"#,
                details:
                    "With `true` as `dry_run`, here and in the next two, nothing changes: the answer is what the change would lead to, or why it would be refused",
                result: "As `members`, once the change is complete")
        case .removeMember:
            Declaration(
                purpose: "Removes a node from the cluster for good.",
                body: #"{"node_id", "dry_run"}"#,
                details: "Refused where it would cost the cluster its majority",
                result: "As `members`, once the change is complete")
        case .replaceMember:
            Declaration(
                purpose: "Lets a node vote in the place of another, which is removed.",
                body: #"{"node_id", "by", "dry_run"}"#,
                details: "`by` votes in the place of `node_id`", result: "As `members`")
        case .members:
            Declaration(
                purpose: "Says who belongs to the cluster, and how many nodes may fail.",
                result:
                    #"`{"members": [{"node_id", "endpoint", "kind", "witness"}], "voters", "majority", "copies"}`; kinds are `voter`, `learner`, and `leaving` while a change is under way. `witness` is there, and `true`, where a member [keeps no tables](../operations/operating.md#a-third-vote-without-a-third-copy); `copies` are the voters that do"#
            )
        }
    }
}

extension ServerAction {
    static var manualTables: [ManualTable] {
        [
            ManualTable(
                name: "actions",
                columns: ["action", "role", "what it does, and its body", "result"],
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
                name: "actions of Flight and SQL", columns: ["action", "what it does"],
                rows: (DatabaseFlightService.standardActions + FlightSQLAction.types).map {
                    ["`\($0.type)`", String($0.description.dropLast())]
                }),
        ]
    }
}
