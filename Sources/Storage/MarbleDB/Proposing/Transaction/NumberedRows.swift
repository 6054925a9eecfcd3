package import MarbleArrow
package import MarbleStore

/// The rows of a table without a primary key that meet a condition in a snapshot, numbered from 0.
///
/// A statement identifies the rows that it changes by these numbers, because DuckDB can't represent all values exactly.
package struct NumberedRows: Sendable {
    private struct Complete: Error {}

    private let database: Database
    private let state: DatabaseState
    private let captured: DatabaseState.Captured
    private var request: ScanRequest

    /// - Parameters:
    ///   - name: as the snapshot has it.
    ///   - condition: in the syntax of `where`.
    package init(
        of name: String, where condition: String?, parameters: [ScanParameter] = [],
        in state: DatabaseState, of database: Database
    ) throws(DatabaseError) {
        captured = try state.captured(name)
        self.database = database
        self.state = state
        request = ScanRequest(table: name)
        (request.condition, request.parameters) = (condition, parameters)
    }

    /// Calls `body` with the rows in the order of their numbers, which is the same for every scan.
    ///
    /// - Parameter columns: nil for all.
    package func scan(
        columns: [String]?, _ body: (ArrowRecordBatch, _ numbers: Range<Int>) async throws -> Void
    ) async throws {
        var request: ScanRequest = request
        request.columns = columns
        var count: Int = 0
        func take(_ batch: ArrowRecordBatch) async throws {
            count += batch.rowCount
            try await body(batch, count - batch.rowCount..<count)
        }
        let scan: TableScan = try database.reader.scan(request, of: state)
        while let batch = try scan.next() { try await take(batch) }
        request.table = captured.table.name
        try await state.remote(of: captured.table)?.scan(request, take)
    }

    /// The rows with some numbers, which must be ascending and distinct; nil if they exceed a size.
    package func rows(_ numbers: [Int], byteCountMax: Int) async throws -> ArrowRecordBatch? {
        let schema: ArrowSchema = captured.table.schema
        guard !numbers.isEmpty else { return .empty(schema) }
        var (wanted, batches, byteCount) = (numbers[...], [ArrowRecordBatch](), 0)
        do {
            try await scan(columns: nil) { batch, range in
                try Task.checkCancellation()
                let rows: [Int] = wanted.prefix(while: range.contains).map { $0 - range.lowerBound }
                guard !rows.isEmpty else { return }
                wanted.removeFirst(rows.count)
                let taken: ArrowRecordBatch = try batch.take(rows: rows).with(schema: schema)
                batches.append(taken)
                byteCount += taken.byteCount
                if wanted.isEmpty || byteCount > byteCountMax { throw Complete() }
            }
        } catch is Complete {
            return byteCount > byteCountMax ? nil : try .concatenate(batches)
        }
        throw DatabaseError(
            .internalError,
            "table \"\(captured.table.name)\" lacks a row that the statement has read")
    }

    /// Random access to the rows, all of which must be on this node.
    package func numbering() throws(DatabaseError) -> RowNumbering {
        try withTableErrors(captured.table.name) {
            try RowNumbering(
                captured.capture, schema: captured.table.schema,
                condition: database.reader.condition(of: request, in: captured.table))
        }
    }

    /// The other rows that a delete of some rows must name, and that are then written again (see `RowRemoval`).
    ///
    /// There are any only if a volatile function has selected some of several identical rows.
    package func duplicates(of rows: ArrowRecordBatch) async throws -> ArrowRecordBatch {
        guard rows.rowCount > 0, RowRemoval.isExhaustive(captured.table.schema) else {
            return .empty(rows.schema)
        }
        var counted = RowMultiset(rows)
        var request: ScanRequest = request
        (request.table, request.isUnordered) = (captured.table.name, true)
        try await state.remote(of: captured.table)?.scan(request) { counted.count(in: $0) }
        return try withTableErrors(captured.table.name) {
            try counted.count(in: captured.capture)
            return try counted.surplus()
        }
    }
}
