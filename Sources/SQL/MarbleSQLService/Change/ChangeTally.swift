internal import MarbleArrow
internal import MarbleEnvironment
internal import MarbleFlight

/// Adds up the results of the parts of a change.
struct ChangeTally {
    private var rowCount: Int64? = 0
    private var returned: [ArrowRecordBatch] = []
    private var byteCount: Int = 0
    private let byteCountMax: Int
    private let memory: StatementMemory?

    init(_ host: any SQLHost) {
        (byteCountMax, memory) = (host.statementByteCountMax, host.caller?.memory)
    }

    mutating func add(_ part: SQLChangeResult) throws(FlightError) {
        rowCount = part.rowCount.map { $0 + (rowCount ?? 0) }
        guard let rows = part.rows else { return }
        guard !rows.columns.isEmpty else {
            throw FlightError(
                .invalidArgument,
                "RETURNING selects no column; keep at least one, or omit the clause")
        }
        returned.append(rows)
        byteCount += rows.byteCount
        guard byteCount > byteCountMax else {
            // The parts are concatenated at the end.
            try memory?.holdNow(2 * byteCount, for: \.returnedRows)
            return
        }
        throw FlightError(
            .resourceExhausted,
            "RETURNING would return more than \(byteText(byteCountMax)), the limit for one statement; nothing was changed. Return fewer columns, or omit the clause"
        )
    }

    func result() throws -> SQLChangeResult {
        SQLChangeResult(
            rowCount: rowCount,
            rows: returned.count > 1 ? try .concatenate(returned) : returned.first)
    }
}
