internal import MarbleJSON

/// The keys of a ticket for a table's rows, as `docs/reference/tickets.md` explains them.
package enum TicketKey: String, CaseIterable, Sendable {
    case table
    case columns
    case condition = "where"
    case parameters = "params"
    case order
    case limit
    case offset
    case consistency
    case stalenessMax = "max_staleness_ms"
    case isExplained = "explain"
    case pinnedIndex = "as_of"
    case endpoints
    case shards
    case shardCount = "shard_count"
    case index
    case tableID = "table_id"
    case keys
    case rows

    /// In Markdown.
    package var meaning: String {
        switch self {
        case .table: "The table name"
        case .columns: "The columns to return, in this order"
        case .condition: "A row filter: [a condition in SQL syntax](conditions.md)"
        case .parameters: "The values of the `?` placeholders in `where`"
        case .order:
            #"`"key"` (ascending), `"-key"` (descending) or `"none"` (any order, fastest). The default is key order, or log order for a table without a primary key, which cannot be sorted (if it is partitioned: within each stream)"#
        case .limit: "The maximum number of rows to return"
        case .offset:
            "The number of rows to skip (see [pagination](../usage/reading.md#pinned-snapshots))"
        case .consistency:
            #"`"linearizable"` (default) includes every write acknowledged before the read began. `"lease"` is equivalent; [`lease_reads`](configuration.md#times-limits-and-logs) speeds up both. `"stale"` reads the node's local state"#
        case .stalenessMax:
            #"The maximum staleness of a `"stale"` read. If the node's state is older, the read becomes linearizable and can fail like one"#
        case .isExplained: "If `true`, report what the read would scan instead of returning rows"
        case .pinnedIndex:
            "The index of a [pinned snapshot](../usage/reading.md#pinned-snapshots) to read instead of the current state"
        case .endpoints:
            "For `get_flight_info`: the maximum number of partitions (see [flights](../usage/reading.md#flights))"
        case .shards:
            "The shards of a [partitioned table](../usage/partitions.md) to read, as an array of their numbers. Requires `shard_count`"
        case .shardCount:
            "The number of shards in the map that `shards` refers to. The ticket returns the same rows after the shards have been split"
        case .index:
            #"The minimum log index that the node must have applied. With `"stale"` and the index from a [write result](../usage/writing.md), any node provides read-your-writes consistency without contacting the leader"#
        case .tableID:
            "Set by `get_flight_info`: the read fails with `NOT_FOUND` if the table has been dropped, replaced or rewritten by a column change since"
        case .keys, .rows:
            "The partition to read. Set by `get_flight_info`, whose tickets must be sent unchanged"
        }
    }
}

extension JSONObjectReader {
    mutating func value(_ key: TicketKey) -> JSONValue? { value(key.rawValue) }

    mutating func string(_ key: TicketKey) throws(JSONError) -> String? { try string(key.rawValue) }

    mutating func strings(_ key: TicketKey) throws(JSONError) -> [String]? {
        try strings(key.rawValue)
    }

    mutating func count(_ key: TicketKey) throws(JSONError) -> Int64? { try count(key.rawValue) }

    mutating func bool(_ key: TicketKey) throws(JSONError) -> Bool? { try bool(key.rawValue) }
}
