package import MarbleArrow
import MarbleStore

/// Reads the tables of a snapshot wherever their shards are: on this node, and through `DatabaseState.remote` on others.
///
/// Tables are specified by the names that the snapshot has for them.
package struct SnapshotRows: Sendable {
    private let database: Database
    private let state: DatabaseState

    package init(_ state: DatabaseState, of database: Database) {
        self.database = database
        self.state = state
    }

    /// The number of rows in a table, if it is known without a scan. Otherwise `count` is only a lower bound.
    package func knownRowCount(of name: String) throws(DatabaseError) -> (count: Int, isExact: Bool)
    {
        let (table, capture) = try state.captured(name)
        guard let remote = state.remote(of: table) else { return (capture.rowCount, true) }
        let remoteCount = remote.rowCount(of: table.name)
        return (capture.rowCount + (remoteCount ?? 0), remoteCount != nil)
    }

    /// About how large this node's rows of a table are; 0 if it has none.
    package func meanRowByteCount(of name: String) throws -> Int {
        try state.captured(name).capture.meanRowByteCount
    }

    /// The number of rows in a table.
    package func rowCount(of name: String) async throws -> Int {
        let table = try state.captured(name).table
        await state.remote?.fetchRowCounts(of: [table.name])
        var (count, isExact) = try knownRowCount(of: name)
        guard !isExact else { return count }
        var request = ScanRequest(table: name)
        request.columns =
            table.isKeyed ? table.primaryKey : table.schema.fields.prefix(1).map(\.name)
        try await scanRemote(request) { count += $0.rowCount }
        return count
    }

    /// Calls `body` with the rows of all shards that a request selects, in any order. The request must have no limit or offset.
    package func scan(
        _ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void
    ) async throws {
        let scan = try database.reader.scan(request, of: state)
        while let batch = try scan.next() { try await body(batch) }
        try await scanRemote(request, body)
    }

    /// The same for only the shards that are on other nodes. Returns how many rows those have examined.
    @discardableResult
    package func scanRemote(
        _ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void
    ) async throws -> Int {
        let table = try state.captured(request.table).table
        guard let remote = state.remote(of: table) else { return 0 }
        var request = request
        request.table = table.name
        request.isUnordered = true
        return try await remote.scan(request, body)
    }

    /// The rows with some keys, in the order of the keys, and the positions of those among the keys that exist.
    ///
    /// - Parameter keys: the primary key's columns, in key order and of the same types.
    package func rows(
        withKeys keys: ArrowRecordBatch, of name: String
    ) async throws -> (rows: ArrowRecordBatch, found: [Int]) {
        let table = try state.captured(name).table
        let local = try database.reader.rows(withKeys: keys, of: name, in: state)
        guard local.found.count < keys.rowCount, let remote = state.remote(of: table) else {
            return local
        }
        let remoteRows = try await remote.rows(withKeys: keys, of: table.name)
        guard remoteRows.rowCount > 0 else { return local }
        return try withTableErrors(table.name) {
            var all = TableCapture.empty
            for rows in [local.rows, remoteRows] where rows.rowCount > 0 {
                try all.upsert(rows, keyColumns: table.keyPositions)
            }
            return try all.rows(withKeys: keys, schema: table.schema)
        }
    }

    /// Some columns of the rows that have some values; nil unless a local index of exactly those columns finds them within a limit.
    ///
    /// - Parameter values: have the table's names, and meet the requirements of `ValueLookup`.
    package func rows(
        withValues values: ArrowRecordBatch, of name: String, columns: [Int], byteCountMax: Int
    ) throws -> ArrowRecordBatch? {
        try database.reader.storage.checkUndamaged()
        let (table, capture) = try state.captured(name)
        let given = values.schema.fields.compactMap { table.schema.index(of: $0.name) }
        guard capture.missingShards.isEmpty, state.remote(of: table) == nil,
            given.allSatisfy(columns.contains),
            let index = table.indexes.columns.first(where: { $0.sorted() == given.sorted() })
        else { return nil }
        let lookup = ValueLookup(
            values.select(index.compactMap(given.firstIndex(of:))), columns: index)
        return try withTableErrors(name) {
            try lookup.rows(
                in: capture, schema: table.schema, columns: columns, byteCountMax: byteCountMax)
        }
    }

    /// The result of a `RangeLookup` in a table without partitions, as removed rows. It may block.
    package func rows(inRanges ranges: WeightedRows, of name: String, before: Int, after: Int)
        throws -> WeightedRows
    {
        try database.reader.storage.checkUndamaged()
        let (table, capture) = try state.captured(name)
        guard table.partitioned == nil, table.keyPositions == [0, 1, 2],
            ranges.columnsWithNulls.isEmpty
        else {
            throw DatabaseError(
                .internalError, "these ranges can't be looked up in table \"\(name)\"")
        }
        var lookup = RangeLookup(in: capture, before: before, after: after)
        try ranges.forEach(columns: [0, 1, 2]) { part in
            try withTableErrors(name) { try lookup.add(part) }
        }
        let schema = ArrowSchema(table.typedSchema.fields + [ArrowField("marble_w", .int8)])
        var (found, result) = (lookup.rows, try WeightedRows(schema: schema, in: database))
        let columns = Array(table.schema.fields.indices)
        while let part = try withTableErrors(
            name, { try found.next(columns: columns, of: table.schema) })
        {
            try result.append(
                ArrowRecordBatch(
                    schema: schema,
                    columns: part.columns + [.repeating(Int8(-1), part.rowCount, as: .int8)]))
        }
        return result
    }
}

extension DatabaseState {
    /// The remote shards, if a table has any.
    func remote(of table: Table) -> (any RemoteShards)? {
        remote?.hasShards(of: table.name) == true ? remote : nil
    }
}
