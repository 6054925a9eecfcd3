internal import MarbleArrow
internal import MarbleJSON
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax

/// A `SUBSCRIBE`, whose options are mostly the keys of a change stream's ticket.
struct SubscribeStatement: Sendable {
    let table: [String]
    private(set) var reportsProgress: Bool = true
    private var columns: [String]?
    private var keys: [String: JSONValue] = [:]

    init(_ statement: SQLSubscribe) throws {
        table = statement.table
        for option in statement.options { try set(option) }
        if keys["snapshot"] == nil { keys["snapshot"] = .bool(keys["after"] == nil) }
    }

    /// Whether it waits for further changes instead of ending.
    var follows: Bool { keys["follow"] != .bool(false) }

    func ticket(for table: NamedTable) -> JSONValue {
        var keys = keys
        keys["changes"] = .string(table.storedName)
        // A column that the table lacks now may have existed at the subscriber's position.
        let stored = columns?.map { name in
            table.schema.position(ofWritten: name).map { table.schema.fields[$0].name } ?? name
        }
        keys["columns"] = stored.map { .array($0.map(JSONValue.string)) }
        return .object(keys.map { JSONMember($0.key, $0.value) })
    }

    private mutating func set(_ option: SQLStreamOption) throws {
        switch option.name {
        case "snapshot", "follow", "keyed", "previous", "commit_time":
            keys[option.name] = .bool(try option.isOn())
        case "progress": reportsProgress = try option.isOn()
        case "columns": columns = try option.names()
        case "where": keys["where"] = .string(try option.text())
        case "after":
            guard let index = Int64(try option.text()), index >= 0 else {
                throw WireError(
                    .invalidParameterValue, "the option after requires the _index of a progress row"
                )
            }
            keys["after"] = .integer(index)
        default:
            throw WireError(
                .syntaxError,
                "SUBSCRIBE has no option \"\(option.name)\"; its options are snapshot, after, follow, progress, columns, where, keyed, previous and commit_time"
            )
        }
    }
}
