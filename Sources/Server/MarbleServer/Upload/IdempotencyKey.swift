internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFiles
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService

/// An upload's row in the table of idempotency keys.
///
/// The row is inserted in the commit of the upload's rows, so the primary key admits one of any concurrent duplicates, and
/// retention ends the window. Unlike sessions and positions, the keys have no fixed number, and displace nothing.
struct IdempotencyKey: Sendable {
    private static let table: String = TableAccess.idempotencyTable
    private static let fields: [ArrowField] = [
        ArrowField("caller", .utf8), ArrowField("table_name", .utf8),
        ArrowField("idempotency_key", .utf8),
        ArrowField("fingerprint", .uint64), ArrowField("row_count", .int64),
        ArrowField("table_id", .uint64),
        ArrowField("received_at", .timestamp(.microsecond, timezone: "UTC")),
    ]

    private static let waitCountMax: Int = 10

    /// The values of the primary key.
    private let identity: [String]
    /// A hash of the parameters and the decompressed body. It is stored, so it must never change.
    private let fingerprint: UInt64

    init(
        _ key: String, caller: String?, table: String, parameters: [String: String],
        body: ImportBody
    ) {
        identity = [caller ?? "", table, key]
        var hash = ContentHash()
        for text in parameters.map({ "\($0)=\($1)" }).sorted() {
            Array(text.utf8).withUnsafeBytes { hash.add($0) }
        }
        body.bytes.withUnsafeBytes { hash.add($0) }
        fingerprint = hash.value
    }

    /// The row count of the committed request with this key; nil if there is none. The caller linearizes first.
    func committedRowCount(in engine: Engine) async throws -> Int? {
        guard engine.node.database.catalog.hasTable(named: Self.table) else { return nil }
        var request = ScanRequest(table: Self.table)
        request.columns = ["fingerprint", "row_count", "table_id"]
        request.condition = "caller = ? and table_name = ? and idempotency_key = ?"
        request.parameters = identity.map { .text($0) }
        var found: (rowCount: Int, tableID: UInt64)?
        try await engine.reads.scan(request) { rows in
            guard rows.rowCount > 0 else { return }
            guard case .uint(fingerprint) = rows.columns[0].value(at: 0),
                case .int(let count) = rows.columns[1].value(at: 0),
                case .uint(let tableID) = rows.columns[2].value(at: 0)
            else {
                throw refusal("with another body or other parameters; use a new key for new rows")
            }
            found = (Int(count), tableID)
        }
        guard let found else { return nil }
        // The read may have seen a commit that the catalog and the applied index don't include yet.
        try await engine.node.barrier.linearize()
        // A table with another ID may have the rows, as after ALTER TABLE, so writing them again is no safer than skipping them.
        guard try await continues(found.tableID, in: engine) else {
            throw refusal(
                "for rows that were committed, but their table has since been dropped, truncated, renamed, replaced or rewritten; "
                    + "if it lacks them, send them with a new key")
        }
        return found.rowCount
    }

    /// 0 if the table is missing, as it is after a request that had only rejected rows.
    private func tableID(in engine: Engine) -> UInt64 {
        (try? engine.node.database.table(named: identity[1]).id) ?? 0
    }

    private func refusal(_ use: String) -> UploadRefusal {
        let message = "the idempotency key \(JSONValue.quoted(identity[2])) was used \(use)"
        return UploadRefusal(status: 422, error: FlightError(.failedPrecondition, message))
    }

    /// The write that records this key, and that fails if the key exists. This node must have applied the creation of the key's table.
    func write(rowCount: Int, in engine: Engine) async throws -> TableWrite {
        try await createTable(in: engine)
        return try Self.write(
            identity, fingerprint: fingerprint, rowCount: rowCount, tableID: tableID(in: engine),
            in: engine)
    }

    private static func write(
        _ identity: [String], fingerprint: UInt64, rowCount: Int, tableID: UInt64, in engine: Engine
    ) throws -> TableWrite {
        let builders = fields.map { ArrowColumnBuilder($0.type) }
        for (builder, text) in zip(builders, identity) { builder.append(text) }
        builders[3].append(fingerprint)
        builders[4].append(rowCount)
        builders[5].append(tableID)
        builders[6].append(engine.node.runtime.wallTime.microseconds)
        let row = try ArrowRecordBatch(
            schema: ArrowSchema(fields), columns: builders.map { try $0.makeArray() })
        return TableWrite(table: table, operation: .insert, rows: row)
    }

    // MARK: Widened tables

    /// No header has a line break, so this is no request's key.
    private static func successionKey(_ tableID: UInt64) -> String { "\n\(tableID)" }

    /// Records that a table has kept its rows under a new ID. Without the record, a retry is merely refused.
    static func noteWidening(of name: String, from former: UInt64, in engine: Engine) async {
        guard let id = try? engine.node.database.table(named: name).id, id != former,
            engine.node.database.catalog.hasTable(named: table),
            let write = try? write(
                ["", name, successionKey(former)], fingerprint: 0, rowCount: 0, tableID: id,
                in: engine)
        else { return }
        _ = try? await engine.catalog.apply(
            .write([write], unchangedSince: nil, tables: nil, extras: WriteExtras()))
    }

    /// Whether only widenings have led from an ID to the table's present one.
    private func continues(_ first: UInt64, in engine: Engine) async throws -> Bool {
        var (id, waitCount) = (first, 0)
        while id != 0, id != tableID(in: engine) {
            var request = ScanRequest(table: Self.table)
            request.columns = ["table_id"]
            request.condition = "caller = '' and table_name = ? and idempotency_key = ?"
            request.parameters = [.text(identity[1]), .text(Self.successionKey(id))]
            let earlier = id
            try await engine.reads.scan(request) { rows in
                if rows.rowCount > 0, case .uint(let next) = rows.columns[0].value(at: 0) {
                    id = max(id, next)
                }
            }
            if id == earlier {
                // The record follows its widening after a moment.
                let mayWiden =
                    (try? engine.node.database.table(named: identity[1]))?.options.addsColumns
                    == true
                guard mayWiden, waitCount < Self.waitCountMax else { return false }
                waitCount += 1
                try await engine.node.runtime.sleep(for: .milliseconds(100))
            }
            try await engine.node.barrier.linearize()
        }
        return true
    }

    private func createTable(in engine: Engine) async throws {
        guard !engine.node.database.catalog.hasTable(named: Self.table) else { return }
        let schema = ArrowSchema(
            Self.fields,
            metadata: ["marble.retention": "1 day", "marble.retention_column": "received_at"])
        let key = Self.fields.prefix(identity.count).map(\.name)
        do {
            try await engine.catalog.apply(
                .create(table: Self.table, schema: schema, primaryKey: key))
        } catch  where FlightError(answering: error).reason == .tableExists {
            // A concurrent upload has created it.
        }
    }
}
