package import MarbleArrow
import MarbleStore
import NIOCore

/// Rows that a refresh reads or computes, in memory or in temporary files. The last column is a weight: 1 for a new row, −1 for a
/// removed one, or 0.
package struct WeightedRows: Sendable {
    package static let weightColumn: String = "marble:weight"

    package let schema: ArrowSchema
    package private(set) var insertedCount: Int = 0
    package private(set) var removedCount: Int = 0
    package private(set) var columnsWithNulls: Set<String> = []
    private var byteCount: Int = 0
    private var rows: SpillingRows
    private let storage: DraftStorage
    private var reservation: DraftStorage.Reservation?

    /// Throws unless the last column is of the type `int8`.
    package init(schema: ArrowSchema, in database: Database) throws(DatabaseError) {
        guard schema.fields.last?.type == .int8 else {
            throw DatabaseError(.internalError, "the rows of a refresh have no weights")
        }
        self.schema = ArrowSchema(schema.fields)
        (rows, storage) = (SpillingRows(schema: self.schema), database.drafting)
    }

    package var rowCount: Int { rows.rowCount }

    /// It may block.
    package mutating func append(_ batch: ArrowRecordBatch) throws {
        guard batch.rowCount > 0 else { return }
        let weights: [UInt8] = Self.weights(of: batch)
        byteCount += batch.byteCount
        insertedCount += weights.count { $0 == 1 }
        removedCount += weights.count { $0 == .max }
        for (field, column) in zip(schema.fields, batch.columns) where column.nullCount > 0 {
            columnsWithNulls.insert(field.name)
        }
        try rows.add(batch.with(schema: schema))
        try storage.spillIfDue(&rows)
    }

    /// Calls `body` with the new or the removed rows, without their weights.
    ///
    /// - Parameter columnCount: how many of the first columns are needed.
    package func forEach(
        isRemoved: Bool, columnCount: Int = .max, _ body: (ArrowRecordBatch) async throws -> Void
    ) async throws {
        let count: Int = isRemoved ? removedCount : insertedCount
        guard count > 0 else { return }
        let last: Int = schema.fields.count - 1
        // Appended batches are a little larger than a part. Halves of them would only be joined again.
        var scan: StoreScan = try rows.scan(
            batchByteCountMax: 2 * storage.partByteCount,
            columns: columnCount < last ? Array(0..<columnCount) + [last] : nil)
        var (parts, byteCount): ([ArrowRecordBatch], Int) = ([], 0)
        while var batch = try scan.next() {
            if count < rowCount {
                let weights: [UInt8] = Self.weights(of: batch)
                let selected: [Int] = weights.indices.filter {
                    weights[$0] == (isRemoved ? .max : 1)
                }
                guard !selected.isEmpty else { continue }
                if selected.count < batch.rowCount { batch = try batch.take(rows: selected) }
            }
            parts.append(batch.select(Array(batch.columns.indices.dropLast())))
            byteCount += batch.byteCount
            guard byteCount >= storage.partByteCount else { continue }
            try await body(.joining(parts))
            (parts, byteCount) = ([], 0)
        }
        if !parts.isEmpty { try await body(.joining(parts)) }
    }

    /// Calls `body` with all rows and their weights, in batches of about a size.
    package func forEachBatch(byteCountMax: Int, _ body: (ArrowRecordBatch) async throws -> Void)
        async throws
    {
        guard rowCount > 0 else { return }
        var scan = try rows.scan(batchByteCountMax: byteCountMax, columns: nil)
        while let batch = try scan.next() { try await body(batch.with(schema: schema)) }
    }

    /// Calls `body` with some columns of all rows. It may block.
    func forEach(columns: [Int], _ body: (ArrowRecordBatch) throws -> Void) throws {
        guard rowCount > 0 else { return }
        var scan = try rows.scan(batchByteCountMax: 2 * storage.partByteCount, columns: columns)
        while let batch = try scan.next() { try body(batch) }
    }

    /// All rows with their weights; nil if they are larger than a limit.
    package func batch(byteCountMax: Int) throws -> ArrowRecordBatch? {
        guard byteCount <= byteCountMax else { return nil }
        var scan = try rows.scan(batchByteCountMax: byteCountMax, columns: nil)
        var parts: [ArrowRecordBatch] = []
        while let part = try scan.next() { parts.append(part) }
        return try parts.isEmpty ? .empty(schema) : .joining(parts).with(schema: schema)
    }

    private static func weights(of batch: ArrowRecordBatch) -> [UInt8] {
        let column: ArrowArray = batch.columns[batch.columns.count - 1]
        return column.values.slice(offset: column.offset, count: column.length).bytes
    }

    /// Called after the last `append`. It may block.
    package mutating func finish() throws { reservation = try storage.retain(&rows) }

    /// The only table of a state, so that statements can read the rows.
    package func state(named name: String) throws(DatabaseError) -> DatabaseState {
        try DatabaseState(rows.capture, schema: schema, named: name)
    }
}

extension DatabaseState {
    init(_ capture: TableCapture, schema: ArrowSchema, named name: String) throws(DatabaseError) {
        try self.init(rows: .empty(schema), named: name)
        tables.replace(name, with: capture)
    }

    /// This state with the tables of others, by their own names.
    package func adding(_ others: [DatabaseState]) -> DatabaseState {
        var state: DatabaseState = self
        state.tables = .named(
            Dictionary(([self] + others).flatMap(\.tables.values).map { ($0.table.name, $0) }) {
                first, _ in first
            })
        return state
    }
}
