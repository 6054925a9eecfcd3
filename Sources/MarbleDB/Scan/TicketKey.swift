internal import MarbleJSON

/// The keys of a ticket for a table's rows, as `docs/usage/reading.md` explains them.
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
    case index
    case keys
    case rows

    /// In Markdown.
    package var meaning: String {
        switch self {
        case .table: "The table's name"
        case .columns: "The columns wanted, in this order"
        case .condition: "Which rows: [a condition in SQL's syntax](../reference/conditions.md)"
        case .parameters: "The values of the condition's `?`"
        case .order:
            #"`"key"` or `"-key"` (descending). Tables with a primary key come in key order anyway, others in the order of the log; those can't be ordered. `"none"`: in any order, which is the fastest"#
        case .limit: "How many rows at most"
        case .offset: "How many rows to leave out before ([pages](#one-moment))"
        case .consistency:
            #"`"linearizable"` (the default): everything that was acknowledged before the read began. `"lease"`: the same ([`lease_reads`](../reference/configuration.md#times-limits-and-logs) makes both faster). `"stale"`: what the node has"#
        case .stalenessMax:
            #"With `"stale"`: how old that may be. If it is older, the read is a linearizable one, and fails where that does"#
        case .isExplained: "`true`: only say what would have to be read"
        case .pinnedIndex:
            "The index of a [state that is kept](#one-moment), which is read instead of the present one"
        case .endpoints:
            "For `get_flight_info`: into how many parts the rows may be divided ([flights](#flights))"
        case .index:
            #"The log index that the state must have reached at least: with `"stale"` and the index of a [write's result](../usage/writing.md), any node shows what you have written, without asking the others"#
        case .keys, .rows:
            "Which part of the rows: stands in tickets of `get_flight_info`, which are to be sent as they came"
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
