internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight

/// How many rows a statement may change while a member can't commit in parts. DuckDB stops at the first row that certainly exceeds
/// the limit, instead of finding all rows first.
struct RowLimit {
    /// Nil if there is no such limit.
    let rowCountMax: Int?
    private var rowCount: Int = 0

    init(rowByteCount: Int, _ host: any SQLHost) {
        rowCountMax =
            host.database.drafting.thresholdByteCount == nil
            ? min(host.statementByteCountMax / rowByteCount, host.statementRowCountMax) : nil
    }

    /// Takes all rows of the statement, in parts.
    mutating func check(_ found: ArrowRecordBatch) throws(FlightError) {
        rowCount += found.rowCount
        guard let rowCountMax, rowCount > rowCountMax else { return }
        throw .statementTooLarge(limit: "\(rowCountMax) rows")
    }
}
