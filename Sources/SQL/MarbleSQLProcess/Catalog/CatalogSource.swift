internal import MarbleArrow
internal import MarbleFlight
internal import Synchronization

/// Rows for a scan that are computed when DuckDB reads them, and only for the columns that it reads.
struct CatalogSource: SQLTableSource {
    /// A column, and its value for a row.
    struct Column<Row>: Sendable {
        let field: ArrowField
        let append: @Sendable (Row, ArrowColumnBuilder) throws -> Void

        init(
            _ name: String, _ type: ArrowType,
            _ value: @escaping @Sendable (Row) throws -> ArrowValue
        ) {
            field = ArrowField(name, type)
            append = { $1.append(try value($0)) }
        }

        init<Value: ArrowConvertible & Sendable>(
            _ name: String, _ value: @escaping @Sendable (Row) throws -> Value
        ) {
            field = ArrowField(name, of: Value?.self)
            append = { try value($0).append(to: $1) }
        }
    }

    let name: String = "catalog"
    let schema: ArrowSchema
    /// An estimate.
    let rowCount: Int
    let isCountedByScan: Bool = true
    private let batch: @Sendable (_ columns: [Int]) throws -> ArrowRecordBatch

    init<Row>(
        estimatedRowCount: Int, rows: @escaping @Sendable () throws -> [Row], columns: [Column<Row>]
    ) {
        (schema, rowCount) = (ArrowSchema(columns.map(\.field)), estimatedRowCount)
        batch = { positions in
            let rows: [Row] = try rows()
            var batch = ArrowRecordBatchBuilder(
                schema: ArrowSchema(positions.map { columns[$0].field }),
                expectedRowCount: rows.count)
            for (builder, position) in zip(batch.columns, positions) {
                for row in rows { try columns[position].append(row, builder) }
            }
            return try batch.makeBatch()
        }
    }

    /// Creates a source without rows.
    init(_ schema: ArrowSchema) {
        (self.schema, rowCount) = (schema, 0)
        batch = { .empty(schema.select($0)) }
    }

    func read(_ columns: [Int]) -> any SQLBatchSource {
        OneBatch { [batch] in try batch(columns) }
    }
}

private final class OneBatch: SQLBatchSource {
    private let isTaken: Atomic<Bool> = Atomic(false)
    private let batch: @Sendable () throws -> ArrowRecordBatch

    init(_ batch: @escaping @Sendable () throws -> ArrowRecordBatch) { self.batch = batch }

    func next() throws(FlightError) -> SQLBatch? {
        guard !isTaken.exchange(true, ordering: .relaxed) else { return nil }
        do { return .rows(try batch()) } catch {
            throw error as? FlightError
                ?? FlightError(.internal, "the catalog can't be listed: \(error)", cause: error)
        }
    }

    func cancel() {}
}
