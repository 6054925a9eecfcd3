package import MarbleArrow
package import MarbleFlight
internal import MarbleStore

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

/// What DuckDB's optimizer may assume about a table.
struct SQLTableTraits {
    var estimatedRowCount: Int
    /// The most keys that a join passes to a scan.
    var keyCountMax: Int = 0
    /// Whether the bounds of columns cover all rows, and may be used without recording a read.
    var hasBounds: Bool = false
    /// Whether other nodes hold rows.
    var hasHolders: Bool = false
    /// Whether a plan stays right if the table gets other rows.
    var isReusable: Bool = false
}

extension SQLTableSource {
    package var isCountedByScan: Bool { false }
}

/// Tables of which a statement selects one by a name.
protocol SQLTableLookup: Sendable {
    func source(for name: String) throws(FlightError) -> any SQLTableSource
}

/// Rows for DuckDB.
package enum SQLBatch: Sendable {
    case rows(ArrowRecordBatch)
    /// The thread that takes these rows decodes them.
    case stored(Place)

    /// Where rows of a table's file are.
    package struct Place: Sendable {
        var path: String
        var file: TableFileContent
        var batch: Int
        /// The positions of the columns in the file.
        var columns: [Int]
        var rows: Range<Int>

        /// Some of the columns, for the whole batch.
        func read(_ positions: Range<Int>) throws(FlightError) -> (
            columns: [EncodedColumn], rowCount: Int
        ) {
            try reading { () throws(ArrowError) in
                try file.columns(Array(columns[positions]), ofBatch: batch, verifies: true)

            }
        }

        func reading<Result>(_ body: () throws(ArrowError) -> Result) throws(FlightError) -> Result
        {
            try Self.reading(path, body)
        }

        /// Names the file in the errors of `body`.
        static func reading<Result>(_ path: String, _ body: () throws(ArrowError) -> Result)
            throws(FlightError) -> Result
        {
            do throws(ArrowError) { return try body() } catch {
                throw FlightError(
                    .internal, "the table file \(path) can't be read: \(error.message)",
                    cause: UnreadableFile(path: path))
            }
        }
    }
}

/// The cause of an error for a table file that can't be decoded.
struct UnreadableFile: Error {
    let path: String
}

/// Record batches for DuckDB's threads, which wait for them.
package protocol SQLBatchSource: Sendable {
    /// The next batch; nil at the end. Blocks; from any thread.
    func next() throws(FlightError) -> SQLBatch?
    /// Nobody wants more.
    func cancel()
    /// Ends the scan because the stored rows that `next` returned can't be decoded.
    func fail(_ error: FlightError)
}

extension SQLBatchSource {
    package func fail(_ error: FlightError) {}
}
