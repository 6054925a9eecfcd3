package import MarbleArrow
package import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax
internal import NIOCore

/// Reads and writes this machine's files through DuckDB, for the command line. Blocking; used by one thread.
package final class SQLFiles {
    private let database: SQLDatabase

    /// - Parameter database: one whose limits let it reach files.
    package init(_ database: SQLDatabase) throws(FlightError) {
        self.database = database
        // Files are passed as /dev/fd/N, so one path stands for different files over time.
        try database.connect().run("SET enable_external_file_cache = false")
    }

    /// Starts a query, and returns the result's schema and a function that returns its batches and then nil.
    ///
    /// - Parameter retype: returns the schema to use for the result's, with the same memory layout.
    package func query(
        _ sql: String, retype: (ArrowSchema) -> ArrowSchema
    ) throws(FlightError) -> (schema: ArrowSchema, next: () throws -> ArrowRecordBatch?) {
        let statement = try SQLStatement(sql, on: database.connect())
        try statement.start()
        let schema = retype(statement.resultSchema ?? ArrowSchema([]))
        return (schema, { try statement.next().map { try CArrowArray($0).batch(as: schema) } })
    }

    /// Writes a node's rows to a Parquet file.
    package func writeParquet(_ rows: SQLRemoteRows, to path: String) throws(FlightError) {
        let source = database.add(rows)
        defer { database.remove(source) }
        let target = path.sqlText
        do throws(FlightError) {
            try database.connect().run(
                "COPY (FROM \(SQLScanFunction.name)(\(source))) TO \(target) (FORMAT parquet, USE_TMP_FILE false)"
            )
        } catch {
            throw rows.failure ?? error
        }
    }
}

/// What a node gives for a ticket, as a table.
package final class SQLRemoteRows: SQLTableSource {
    package let name: String
    package let schema: ArrowSchema
    package var rowCount: Int { 0 }
    private let batches: NodeBatches
    private let observe: @Sendable (ArrowRecordBatch) -> Void

    /// Begins to read.
    ///
    /// - Parameters:
    ///   - schema: of all columns that the ticket stands for.
    ///   - observe: receives each batch that DuckDB reads, on any thread.
    package init(
        _ ticket: FlightTicket, schema: ArrowSchema, name: String, client: FlightClient,
        observe: @escaping @Sendable (ArrowRecordBatch) -> Void = { _ in }
    ) {
        self.observe = observe
        self.name = name
        // DuckDB writes some declared types to Parquet with a loss, such as HUGEINT as DOUBLE.
        self.schema = schema.withoutDeclaredTypes
        batches = NodeBatches(client) { () throws(FlightError) in ticket }
    }

    /// The warnings of the result, once it has been read.
    package var notices: [String] { batches.schema.map(ResultNotices.all) ?? [] }

    /// Why the node stopped sending rows; nil if it did not fail.
    package var failure: FlightError? {
        batches.failure.flatMap { $0.code == .cancelled ? nil : $0 }
    }

    package func read(_ columns: [Int]) -> any SQLBatchSource {
        Selected(batches: batches, columns: columns, observe: observe)
    }

    private struct Selected: SQLBatchSource {
        let batches: NodeBatches
        let columns: [Int]
        let observe: @Sendable (ArrowRecordBatch) -> Void

        func next() throws(FlightError) -> SQLBatch? {
            guard case .rows(let rows) = try batches.next() else { return nil }
            observe(rows)
            return .rows(rows.select(columns))
        }

        func cancel() { batches.cancel() }
    }
}
