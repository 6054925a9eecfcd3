import MarbleArrow
import MarbleStore

/// The remote shards of a transaction's snapshot, without the rows that the transaction has replaced or deleted.
///
/// The transaction keeps the rows that it writes in its local captures, whichever shards they belong to.
struct MaskedShards: RemoteShards {
    private let base: any RemoteShards
    private var writtenKeys: [String: WrittenKeys] = [:]
    private var emptiedTables: Set<String> = []

    init(_ base: any RemoteShards) { self.base = base }

    /// Hides the rows with some keys.
    ///
    /// - Parameter keys: the primary key's columns, in key order.
    mutating func hide(_ keys: ArrowRecordBatch, of table: Table) throws(DatabaseError) {
        guard hasShards(of: table.name) else { return }
        try writtenKeys[table.name, default: WrittenKeys(table: table)].add(keys)
    }

    /// Hides all rows of a table.
    mutating func hideAll(of table: String) { emptiedTables.insert(table) }

    func hasShards(of table: String) -> Bool {
        !emptiedTables.contains(table) && base.hasShards(of: table)
    }

    /// Nil once keys are hidden, because an upsert doesn't look up whether its keys exist.
    func rowCount(of table: String) -> Int? {
        guard hasShards(of: table) else { return 0 }
        return writtenKeys[table] == nil ? base.rowCount(of: table) : nil
    }

    func scan(_ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void) async throws
    {
        guard hasShards(of: request.table) else { return }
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
        try await base.scan(widened) { batch in
            guard let visible = try written.rows(outside: batch, keyColumns: keyColumns) else {
                return
            }
            try await body(visible.select(Array(wanted.indices)))
        }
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

/// The keys that a transaction has written to one table.
private struct WrittenKeys: Sendable {
    let table: Table
    /// Each level has more than twice as many keys as the next, so that thousands of small writes need few lookups.
    private var levels: [(keys: ArrowRecordBatch, index: TableCapture)] = []

    init(table: Table) { self.table = table }

    mutating func add(_ added: ArrowRecordBatch) throws(DatabaseError) {
        var keys = added
        while let last = levels.last?.keys, last.rowCount <= 2 * keys.rowCount {
            do throws(ArrowError) { keys = try .concatenate([last, keys]) } catch {
                throw DatabaseError(error, in: "the keys of a transaction")
            }
            levels.removeLast()
        }
        var index = TableCapture.empty
        do throws(StoreError) {
            try index.upsert(keys, keyColumns: Array(keys.columns.indices))
        } catch {
            throw DatabaseError(error, table: table.name)
        }
        levels.append((keys, index))
    }

    /// The rows of a batch that have other keys; nil if there are none.
    func rows(
        outside batch: ArrowRecordBatch, keyColumns: [Int]
    ) throws(DatabaseError) -> ArrowRecordBatch? {
        var rows = batch
        do throws(StoreError) {
            for level in levels {
                guard let rest = try level.index.missing(of: rows, keyColumns: keyColumns) else {
                    return nil
                }
                rows = rest
            }
        } catch {
            throw DatabaseError(error, table: table.name)
        }
        return rows
    }
}
