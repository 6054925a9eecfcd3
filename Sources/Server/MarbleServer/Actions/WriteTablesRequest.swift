internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService

/// The body of the action `write_tables`.
struct WriteTablesRequest {
    private(set) var writes: [TableWrite] = []
    let extras: WriteExtras
    private let index: UInt64?
    private let tables: [String]?

    init(_ reader: inout JSONObjectReader, memory: MemoryReservation) throws {
        extras = try WriteExtras(&reader)
        let items: [JSONObjectReader] = try Self.objects(
            "writes", of: &reader, isOptional: !extras.isEmpty)
        index = try reader.count("unchanged_since").map { UInt64($0) }
        tables = try reader.strings("unchanged_tables")
        let transaction: String? = try reader.string("transaction")
        try reader.finish()
        for var member in items {
            let table: String = try member.requiredString("table")
            let name: String = try member.string("operation") ?? "upsert"
            let rows: ArrowRecordBatch? = try EncodedRows.read(
                member.requiredString("rows"), "\"rows\"", memory: memory)
            try member.finish()
            let deletesIdentical: Bool = name == "delete_identical"
            guard !deletesIdentical || transaction != nil else {
                throw FlightError(
                    .invalidArgument, "the operation delete_identical needs \"transaction\"")
            }
            guard let operation = deletesIdentical ? .delete : RowOperation(rawValue: name),
                let rows
            else {
                throw FlightError(
                    .invalidArgument,
                    "\"operation\" must be upsert, insert or delete, not \"\(name)\"")
            }
            writes.append(TableWrite(table: table, operation: operation, rows: rows))
            writes[writes.count - 1].deletesIdentical = deletesIdentical
        }
        let expansion: StreamMemory = StreamMemory(besides: memory)
        for position in writes.indices { writes[position].memory = expansion }
        let named: [String] = writes.map(\.table) + extras.truncated
        if let name = named.first(where: { StagingTable.isName($0) }) {
            throw TableAccess.denial(ofStagingTable: name)
        }
        guard tables == nil || index != nil else {
            throw FlightError(.invalidArgument, "\"unchanged_tables\" needs \"unchanged_since\"")
        }
        guard transaction == nil || index == nil else {
            throw FlightError(
                .invalidArgument,
                "\"unchanged_since\" can't be combined with \"transaction\"; read the tables in a SERIALIZABLE transaction instead"
            )
        }
    }

    var change: CatalogChange {
        .write(writes, unchangedSince: index, tables: tables, extras: extras)
    }

    static func objects(_ key: String, of reader: inout JSONObjectReader, isOptional: Bool) throws
        -> [JSONObjectReader]
    {
        let given: JSONValue? = reader.value(key)
        guard let items = given == nil && isOptional ? [] : given?.arrayValue else {
            throw given == nil
                ? reader.missing(key) as any Error
                : FlightError(.invalidArgument, "\"\(key)\" must be an array of objects")
        }
        return try items.map { try JSONObjectReader($0, subject: "an element of \"\(key)\"") }
    }
}

extension WriteExtras {
    init(_ reader: inout JSONObjectReader) throws {
        self.init()
        truncated = Set(try reader.strings("truncate") ?? []).sorted()
        for var member in try WriteTablesRequest.objects("positions", of: &reader, isOptional: true)
        {
            let change: PositionChange = try PositionChange(
                name: member.requiredString("name"), expected: member.string("expected"),
                value: member.string("value"))
            let isRemoved: Bool = try member.bool("remove") ?? false
            try member.finish()
            guard isRemoved == (change.value == nil) else {
                throw FlightError(
                    .invalidArgument,
                    "an element of \"positions\" needs either \"value\" or \"remove\": true")
            }
            positions.append(change)
        }
    }

    func write(to writer: inout JSONWriter) {
        if !truncated.isEmpty { writer.member("truncate", strings: truncated) }
        guard !positions.isEmpty else { return }
        writer.objects("positions", positions) { writer, change in
            writer.member("name", change.name)
            if let expected = change.expected { writer.member("expected", expected) }
            if let value = change.value {
                writer.member("value", value)
            } else {
                writer.member("remove", true)
            }
        }
    }
}
