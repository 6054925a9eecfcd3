internal import MarbleArrow
internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// Rows for a scan that are computed when DuckDB reads them, and only for the columns that it reads.
struct CatalogSource: SQLTableSource {
    /// A column, and its value for a row.
    struct Column<Row>: Sendable {
        let field: ArrowField
        let value: @Sendable (Row) throws -> ArrowValue

        init(
            _ name: String, _ type: ArrowType,
            _ value: @escaping @Sendable (Row) throws -> ArrowValue
        ) {
            field = ArrowField(name, type)
            self.value = value
        }
    }

    let name: String = "catalog"
    let schema: ArrowSchema
    /// An estimate.
    let rowCount: Int
    let isCountedByScan: Bool = true
    private let batch: @Sendable (_ columns: [Int]) throws -> ArrowRecordBatch

    init(_ rows: ArrowRecordBatch) {
        (schema, rowCount) = (rows.schema, rows.rowCount)
        batch = { rows.select($0) }
    }

    init<Row>(
        _ columns: [Column<Row>], estimatedRowCount: Int,
        rows: @escaping @Sendable () throws -> [Row]
    ) {
        (schema, rowCount) = (ArrowSchema(columns.map(\.field)), estimatedRowCount)
        batch = { positions in
            let rows: [Row] = try rows()
            var batch = ArrowRecordBatchBuilder(
                schema: ArrowSchema(positions.map { columns[$0].field }),
                expectedRowCount: rows.count)
            for (builder, position) in zip(batch.columns, positions) {
                for row in rows { builder.append(try columns[position].value(row)) }
            }
            return try batch.makeBatch()
        }
    }

    func read(_ columns: [Int]) -> any SQLBatchSource {
        OneBatch { [batch] in try batch(columns) }
    }
}

private final class OneBatch: SQLBatchSource {
    private let isTaken = NIOLockedValueBox(false)
    private let batch: @Sendable () throws -> ArrowRecordBatch

    init(_ batch: @escaping @Sendable () throws -> ArrowRecordBatch) { self.batch = batch }

    func next() throws(FlightError) -> SQLBatch? {
        let isFirst: Bool = isTaken.withLockedValue { isTaken in
            defer { isTaken = true }
            return !isTaken
        }
        guard isFirst else { return nil }
        do { return .rows(try batch()) } catch {
            throw error as? FlightError
                ?? FlightError(.internal, "the catalog can't be listed: \(error)", cause: error)
        }
    }

    func cancel() {}
}
