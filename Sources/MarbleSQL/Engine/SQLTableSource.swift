package import MarbleArrow
package import MarbleFlight

/// A table that statements read, as it was at one moment.
package protocol SQLTableSource: Sendable {
    var name: String { get }
    var schema: ArrowSchema { get }
    var rowCount: Int { get }
    /// Whether a statement that only counts rows must scan them, instead of using `rowCount`.
    var isCountedByScan: Bool { get }
    /// Begins to read the columns at these positions, of all rows, or of fewer: those that a statement can't need may be
    /// left out.
    func read(_ columns: [Int]) -> any SQLBatchSource
}

extension SQLTableSource {
    package var isCountedByScan: Bool { false }
}

/// Rows for DuckDB.
package struct SQLBatch: Sendable {
    /// Where rows of a table's file are.
    package struct Place: Sendable {
        var path: String
        var batch: Int
        /// The positions of the columns in the file.
        var columns: [Int]
        /// All rows of the file's batch, with the columns of `SQLBatch.rows`.
        var whole: ArrowRecordBatch
        /// Which of them is the first.
        var row: Int
    }

    package var rows: ArrowRecordBatch
    /// Nil for rows that aren't in a file.
    package var place: Place?
}

/// Record batches for DuckDB's threads, which wait for them.
package protocol SQLBatchSource: Sendable {
    /// The next batch; nil at the end. Blocks; from any thread.
    func next() throws(FlightError) -> SQLBatch?
    /// Nobody wants more.
    func cancel()
}
