internal import MarbleArrow
internal import MarbleSQLService

/// Rows that a portal fetches in steps. Releasing the source ends its work.
protocol RowSource: AnyObject {
    /// Passes the next rows to `take`, and returns false if more remain.
    func fetch(rowCountMax: Int?, _ take: (ArrowRecordBatch) async throws -> Void) async throws
        -> Bool
}

extension SQLPortal: RowSource {}

/// A result that is complete in memory.
final class StoredRows: RowSource {
    private var rest: ArrowRecordBatch

    init(_ rows: ArrowRecordBatch) { rest = rows }

    func fetch(rowCountMax: Int?, _ take: (ArrowRecordBatch) async throws -> Void) async throws
        -> Bool
    {
        let count = min(rowCountMax ?? .max, rest.rowCount)
        if count > 0 { try await take(rest.slice(offset: 0, length: count)) }
        rest = rest.slice(offset: count, length: rest.rowCount - count)
        return rest.rowCount == 0
    }
}
