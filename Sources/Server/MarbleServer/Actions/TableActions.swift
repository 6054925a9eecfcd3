internal import Foundation
internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleCluster
internal import MarbleConnector
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOCore

/// The actions that list, define and write tables.
struct TableActions: Sendable {
    let engine: Engine

    private var database: Database { engine.node.database }

    /// `tables`: `{"usage"}` → `{"tables": [{"name", "rows", "bytes", "primary_key", "partition_by", "options", "usage", "columns": [{"name", "type", "nullable"}]}]}`.
    func listTables(_ reader: inout JSONObjectReader, for access: TableAccess) async throws
        -> ByteBuffer
    {
        let includesUsage = try reader.bool("usage") ?? false
        try reader.finish()
        try await engine.node.barrier.linearize()
        // A connector finds loops through the usage of the tables that other sources write.
        let others =
            access.connectorID == nil || !includesUsage ? [] : database.catalog.tablesOfSources
        let tables = await engine.reads.counts(
            of: others.isEmpty
                ? access.readableTables
                : database.tables.filter {
                    others.contains($0.name) || access.allows(.reader, table: $0.name)
                })
        let usages = includesUsage ? database.catalog.usages(at: .now) : [:]
        return JSONWriter.object { writer in
            writer.objects("tables", tables) { writer, counted in
                let (table, uncounted) = counted
                writer.member("name", table.name)
                writer.member("rows", table.rowCount)
                writer.member("bytes", table.byteCount)
                if !uncounted.isEmpty {
                    writer.key("uncounted_shards")
                    writer.array(uncounted.shards) { $0.value($1) }
                }
                writer.member("primary_key", strings: table.primaryKey)
                writer.member("partition_by", strings: table.partitionColumns)
                if !table.options.texts.isEmpty {
                    writer.object("options") { writer in
                        for name in TableOptions.Name.allCases {
                            if let text = table.options.texts[name] {
                                writer.member(name.rawValue, text)
                            }
                        }
                    }
                }
                if let usage = usages[table.name] { Self.write(usage, to: &writer) }
                writer.objects("columns", table.schema.fields) { writer, field in
                    writer.member("name", field.name)
                    writer.member("type", "\(field.type)")
                    writer.member("nullable", field.nullable)
                }
            }
        }
    }

    private static func write(_ usage: TableUsage, to writer: inout JSONWriter) {
        writer.object("usage") { writer in
            writer.member("view_columns", strings: usage.viewColumns.sorted())
            writer.member("swapped_columns", strings: usage.swappedColumns.sorted())
            writer.member("reader_names", strings: usage.readerNames.sorted())
            writer.member("holds", strings: usage.holds.sorted())
            writer.member("archived", usage.isArchived)
            writer.object("expired_before_us") { writer in
                for (column, cutoff) in usage.horizons.sorted(by: { $0.key < $1.key }) {
                    writer.member(column, cutoff.microseconds)
                }
            }
            if let cutoff = usage.expiryCutoff {
                writer.member("expiry_cutoff_us", cutoff.microseconds)
            }
        }
    }

    /// `create_table`: `{"table", "schema", "primary_key"}` → `{"table", "index"}`.
    func createTable(_ reader: inout JSONObjectReader) async throws -> ByteBuffer {
        let givenName = try reader.string("table")
        let givenSchema = try reader.string("schema")
        let primaryKey = try reader.strings("primary_key")
        // Unknown keys are reported before missing ones: a misspelt key causes both errors.
        try reader.finish()
        guard let name = givenName else { throw reader.missing("table") }
        guard let schemaText = givenSchema else { throw reader.missing("schema") }
        return try await apply(
            .create(
                table: name, schemaMessage: Self.schemaMessage(schemaText), primaryKey: primaryKey),
            to: name)
    }

    /// A client's `create_table` with the marks of `CounterAdvance` in its schema. Flaws are left for the leader to
    /// report.
    static func markingCounters(in action: FlightAction) -> FlightAction {
        guard let body = try? JSONValue(parsing: action.body, subject: "the body"),
            let text = body["schema"]?.stringValue, let schema = try? schemaMessage(text),
            let marked = CounterAdvance.marking(schema)
        else { return action }
        let encoded: String = Data(marked.readableBytesView).base64EncodedString()
        return FlightAction(type: action.type, body: body.object(setting: "schema", to: encoded))
    }

    /// Throws if the leader can't be trusted with the body of `create_table`. Other flaws are left for the leader to report.
    func checkForwardedCreation(_ body: ByteBuffer) throws(EngineError) {
        guard
            let text = (try? JSONValue(parsing: body, subject: "the body"))?["schema"]?.stringValue,
            let schema = try? Self.schemaMessage(text)
        else { return }
        try engine.catalog.checkForwardedCreation(schema: schema)
    }

    /// `drop_table`, `compact` and `truncate_table`: `{"table"}` → `{"table", "index"}`. The last one adds `"rows"`.
    func change(_ reader: inout JSONObjectReader, _ change: (String) -> CatalogChange) async throws
        -> ByteBuffer
    {
        let givenName = try reader.string("table")
        try reader.finish()
        guard let name = givenName else { throw reader.missing("table") }
        return try await apply(change(name), to: name)
    }

    /// `alter_table`: `{"table", "rename_to"}`, `{"table", "partition_by"}` or `{"table", "schema", "renamed", "defaults"}` → `{"table", "index"}`.
    func alterTable(_ reader: inout JSONObjectReader, memory: MemoryReservation) async throws
        -> ByteBuffer
    {
        let name = try reader.string("table")
        let other = try reader.string("rename_to")
        let partitionKey = try reader.string("partition_by")
        let schemaText = try reader.string("schema")
        let renamed = reader.value("renamed")
        let unchangedSince: Int64? = try reader.count("columns_unchanged_since")
        let defaults = try EncodedRows.read(
            try reader.string("defaults"), "\"defaults\"", memory: memory)
        let options = try OptionAction(&reader)
        try reader.finish()
        guard let name else { throw reader.missing("table") }
        if let options {
            guard other == nil, partitionKey == nil, schemaText == nil, renamed == nil,
                defaults == nil
            else {
                throw FlightError(
                    .invalidArgument,
                    "\"set\" and \"reset\" can't be combined with other changes; use a separate call"
                )
            }
            return try await options.perform(on: name, engine.catalog)
        }
        guard unchangedSince == nil || schemaText != nil else {
            throw FlightError(.invalidArgument, "\"columns_unchanged_since\" needs \"schema\"")
        }
        if let partitionKey {
            guard other == nil, schemaText == nil, renamed == nil, defaults == nil else {
                throw FlightError(
                    .invalidArgument,
                    "\"partition_by\" can't be combined with other changes; use a separate call")
            }
            return try await apply(.partition(table: name, by: partitionKey), to: name)
        }
        if let other {
            guard schemaText == nil, renamed == nil, defaults == nil else {
                throw FlightError(
                    .invalidArgument,
                    "\"rename_to\" can't be combined with column changes; use a separate call")
            }
            return try await apply(.rename(table: name, to: other), to: other)
        }
        guard let schemaText else { throw reader.missing("schema") }
        var formerNames: [String: String] = [:]
        for member in renamed?.members ?? [] { formerNames[member.key] = member.value.stringValue }
        guard formerNames.count == renamed?.members?.count ?? (renamed == nil ? 0 : -1) else {
            throw FlightError(
                .invalidArgument,
                "\"renamed\" must be an object that maps new column names to old names (strings)"
            )
        }
        guard defaults?.rowCount ?? 1 == 1 else {
            throw FlightError(.invalidArgument, "\"defaults\" must have one row")
        }
        let change: CatalogChange = .columns(
            table: name, schemaMessage: try Self.schemaMessage(schemaText), renamed: formerNames,
            defaults: defaults,
            unchangedSince: unchangedSince.map { UInt64($0) })
        return try await apply(change, to: name)
    }

    /// `write_tables` outside a transaction.
    func writeTables(_ reader: inout JSONObjectReader, memory: MemoryReservation) async throws
        -> ByteBuffer
    {
        try await apply(WriteTablesRequest(&reader, memory: memory).change, to: nil)
    }

    /// `positions`: `{"names"}` → `{"positions": [{"name", "value", "index"}]}`.
    func positions(_ reader: inout JSONObjectReader, for access: TableAccess) async throws
        -> ByteBuffer
    {
        let names: [String]? = try reader.strings("names")
        try reader.finish()
        try await engine.node.barrier.linearize()
        for name in names ?? [] {
            try access.require(.reader, table: name, for: "reading the position of that name")
        }
        let all: NamedPositions = database.catalog.positions
        var seen: Set<ExactText> = []
        let found: [NamedPositions.Position] =
            names?.filter { seen.insert($0.exact).inserted }.compactMap { all[$0] }
            ?? all.sorted.filter {
                !ViewProgress.isPositionName($0.name) && !SequenceCounter.isPositionName($0.name)
                    && $0.name != ExpirySuspension.positionName
                    && !EffectMarker.isPositionName($0.name)
                    && !ConnectorNodeReport.isPositionName($0.name)
                    && (access.allows(.reader, table: $0.name)
                        || access.connectorID != nil && ConnectorMap.reads(position: $0.name))
            }
        return JSONWriter.object { writer in
            writer.objects("positions", found) { writer, position in
                writer.member("name", position.name)
                writer.member("value", position.value)
                writer.member("index", position.index)
            }
        }
    }

    /// `session`: `{"session", "table"?}` → `{"session", "last_sequence", "index"}`, both null for a session that has written
    /// nothing.
    func session(_ reader: inout JSONObjectReader, of access: TableAccess) async throws
        -> ByteBuffer
    {
        let givenName = try reader.string("session")
        let table = try reader.string("table")
        try reader.finish()
        guard let name = givenName else { throw reader.missing("session") }
        try await engine.node.barrier.linearize()
        let stored: String = try BatchAccess(access)?.storedName(ofSession: name) ?? name
        if let table { try database.checkResumable(session: stored, table: table) }
        let last = database.lastWrite(ofSession: stored)
        return JSONWriter.object { writer in
            writer.member("session", name)
            writer.member("last_sequence", orNull: last?.sequence)
            writer.member("index", orNull: last?.index)
            if let isRetained = database.retainsImport(session: stored) {
                writer.member("retained", isRetained)
            }
        }
    }

    /// The message that JSON has as base64. Throws an error that names "schema" when it can't be read. Which schemas a
    /// table may have is checked by the database.
    static func schemaMessage(_ text: String) throws(FlightError) -> ByteBuffer {
        guard let decoded = Data(base64Encoded: text) else {
            throw FlightError(.invalidArgument, "\"schema\" isn't base64")
        }
        let message = ByteBuffer(bytes: decoded)
        let bytes = ArrowBuffer(message)
        let isEncapsulated =
            message.getInteger(at: message.readerIndex, endianness: .little, as: UInt32.self)
            == .max
        do throws(ArrowError) {
            if isEncapsulated {
                _ = try ArrowIPC.decodeEncapsulatedSchema(bytes)
            } else {
                _ = try ArrowIPC.decodeMessage(header: bytes)
            }
        } catch {
            guard error.code == .malformed else { return message }
            throw FlightError(
                .invalidArgument,
                "\"schema\" isn't an Arrow schema: \(error.message); send the base64 of the"
                    + " schema as an IPC message, which schema.serialize() returns in Python",
                cause: error)
        }
        return message
    }

    private func apply(_ change: CatalogChange, to table: String?) async throws -> ByteBuffer {
        let truncated: [String] =
            switch change {
            case .truncate(let table): [table]
            case .write(_, _, _, let extras): extras.truncated
            default: []
            }
        for table in truncated { await engine.views.closeWindows(dependingOn: table) }
        let receipt: CatalogReceipt = try await engine.catalog.applyHere(change)
        return JSONWriter.object { writer in
            if let table { writer.member("table", table) }
            writer.member("index", receipt.index)
            switch change {
            case .truncate, .write: writer.member("rows", receipt.rowCount)
            default: break
            }
        }
    }
}

extension TableDescription {
    /// The partition key as clients write it, with `*` for a table without a primary key.
    var partitionColumns: [String]? { partitionBy.map { $0.isEmpty ? ["*"] : $0 } }
}
