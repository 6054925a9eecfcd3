import MarbleArrow
import MarbleStore
import NIOCore

/// The remote shards of a transaction's snapshot, without the rows that the transaction has replaced or deleted.
///
/// The transaction keeps the rows that it writes in its local captures, whichever shards they belong to.
struct MaskedShards: RemoteShards {
    private var base: any RemoteShards
    private var writtenKeys: [String: WrittenKeys] = [:]
    /// Of tables without a primary key.
    private var removedRows: [String: RemovedRows] = [:]
    private var emptiedTables: Set<String> = []

    init(_ base: any RemoteShards) { self.base = base }

    /// The same masks on other shards, except for those of some tables.
    func moved(to other: any RemoteShards, revealing tables: Set<String>) -> MaskedShards {
        var moved: MaskedShards = self
        moved.base = other
        for name in tables { (moved.writtenKeys[name], moved.removedRows[name]) = (nil, nil) }
        moved.emptiedTables.subtract(tables)
        return moved
    }

    /// Hides the rows with some keys.
    ///
    /// - Parameter keys: the primary key's columns, in key order.
    mutating func hide(_ keys: ArrowRecordBatch, of table: Table) throws(DatabaseError) {
        guard hasShards(of: table.name) else { return }
        try writtenKeys[table.name, default: WrittenKeys(table: table)].add(keys)
    }

    /// Hides exactly the rows whose keys a draft has changed.
    mutating func hide(keysOf draft: DraftChanges) {
        guard hasShards(of: draft.name), draft.table.isKeyed else { return }
        writtenKeys[draft.name] = WrittenKeys(table: draft.table, drafted: draft.rows.touchedKeys)
    }

    /// What `hide(rows:of:)` has hidden.
    func hiddenRows(of table: String) -> [ArrowRecordBatch] {
        hasShards(of: table) ? removedRows[table]?.batches ?? [] : []
    }

    /// Hides one row of a table without a primary key for each of some rows.
    mutating func hide(rows: ArrowRecordBatch, of table: Table) {
        guard hasShards(of: table.name), rows.rowCount > 0 else { return }
        removedRows[table.name, default: RemovedRows(schema: table.schema)].batches.append(rows)
    }

    /// Hides all rows of a table.
    mutating func hideAll(of table: String) {
        emptiedTables.insert(table)
        removedRows[table] = nil
    }

    func hasShards(of table: String) -> Bool {
        !emptiedTables.contains(table) && base.hasShards(of: table)
    }

    func fetchRowCounts(of tables: [String]?) async {
        await base.fetchRowCounts(
            of: tables?.filter { hasShards(of: $0) && writtenKeys[$0] == nil })
    }

    /// Nil once keys are hidden, because an upsert doesn't look up whether its keys exist.
    func rowCount(of table: String) -> Int? {
        guard hasShards(of: table) else { return 0 }
        guard writtenKeys[table] == nil else { return nil }
        return base.rowCount(of: table).map { $0 - (removedRows[table]?.rowCount ?? 0) }
    }

    func scan(_ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void) async throws
        -> Int
    {
        guard hasShards(of: request.table) else { return 0 }
        if let removed = removedRows[request.table] {
            return try await removed.scan(request, of: base, body)
        }
        guard let written = writtenKeys[request.table] else {
            return try await base.scan(request, body)
        }
        precondition(request.limit == nil, "hidden rows would count toward a limit")
        let table = written.table
        let wanted = request.columns ?? table.schema.fields.map(\.name)
        var widened = request
        let columns = wanted + table.primaryKey.filter { !wanted.contains($0) }
        widened.columns = columns
        let keyColumns = table.primaryKey.compactMap { columns.firstIndex(of: $0) }
        return try await base.scan(widened) { batch in
            guard let visible = try written.rows(outside: batch, keyColumns: keyColumns) else {
                return
            }
            try await body(visible.select(Array(wanted.indices)))
        }
    }

    func query(_ statement: ByteBuffer, on request: ScanRequest) async throws -> [HolderResult]? {
        let table: String = request.table
        guard hasShards(of: table), writtenKeys[table] == nil, removedRows[table] == nil else {
            return nil
        }
        return try await base.query(statement, on: request)
    }

    func rows(withKeys keys: ArrowRecordBatch, of table: String) async throws -> ArrowRecordBatch {
        guard let written = writtenKeys[table] else {
            return try await base.rows(withKeys: keys, of: table)
        }
        guard let visible = try written.rows(outside: keys, keyColumns: Array(keys.columns.indices))
        else { return .empty(written.table.schema) }
        return try await base.rows(withKeys: visible, of: table)
    }
}

/// The rows that a transaction has deleted from the remote shards of one table without a primary key.
private struct RemovedRows: Sendable {
    let schema: ArrowSchema
    var batches: [ArrowRecordBatch] = []

    var rowCount: Int { batches.reduce(0) { $0 + $1.rowCount } }

    /// Scans the other rows. They are compared by all columns, whichever the request selects.
    func scan(
        _ request: ScanRequest, of shards: any RemoteShards,
        _ body: (ArrowRecordBatch) async throws -> Void
    ) async throws -> Int {
        precondition(request.limit == nil, "hidden rows would count toward a limit")
        var hidden = RowMultiset(try .concatenate(batches))
        let wanted: [Int] =
            request.columns?.compactMap(schema.index(of:)) ?? Array(schema.fields.indices)
        var whole: ScanRequest = request
        whole.columns = nil
        return try await shards.scan(whole) { batch in
            let visible: ArrowRecordBatch = try hidden.remove(from: batch)
            if visible.rowCount > 0 { try await body(visible.select(wanted)) }
        }
    }
}

/// The keys that a transaction has written to one table.
private struct WrittenKeys: Sendable {
    let table: Table
    /// Each level has more than twice as many keys as the next, so that thousands of small writes need few lookups.
    private var levels: [(keys: ArrowRecordBatch, index: TableCapture)] = []

    private let drafted: [TableCapture]

    init(table: Table, drafted: [TableCapture] = []) {
        (self.table, self.drafted) = (table, drafted)
    }

    mutating func add(_ added: ArrowRecordBatch) throws(DatabaseError) {
        var keys = added
        while let last = levels.last?.keys, last.rowCount <= 2 * keys.rowCount {
            do throws(ArrowError) { keys = try .concatenate([last, keys]) } catch {
                throw DatabaseError(error, in: "the keys of a transaction")
            }
            levels.removeLast()
        }
        var index = TableCapture.empty
        try withTableErrors(table.name) {
            try index.upsert(keys, keyColumns: Array(keys.columns.indices))
        }
        levels.append((keys, index))
    }

    /// The rows of a batch that have other keys; nil if there are none.
    func rows(
        outside batch: ArrowRecordBatch, keyColumns: [Int]
    ) throws(DatabaseError) -> ArrowRecordBatch? {
        try withTableErrors(table.name) {
            try (levels.map(\.index) + drafted).reduce(batch) { (rows: ArrowRecordBatch?, level) in
                try rows.flatMap { try level.missing(of: $0, keyColumns: keyColumns) }
            }
        }
    }
}
