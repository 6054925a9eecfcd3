internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax

/// DuckDB's plan for a small query, with a connection that runs no other statement. It reads a `TableSlot`, and so depends on no row.
final class KeptQuery: @unchecked Sendable {
    // Sendable: one call at a time has it, and hands it from thread to thread.

    /// All that a plan depends on.
    struct Key: Hashable, Sendable {
        let head: ExactText
        let tail: ExactText
        let fields: [ArrowField]
        let timeZone: String?
        /// See `SQLRequest.isStored`.
        let isStored: Bool
    }

    typealias Result = (schema: ArrowSchema, batches: [ArrowRecordBatch])

    let key: Key
    /// Whether DuckDB can run the plan again.
    private(set) var isReusable: Bool = false
    private let database: SQLDatabase
    private let connection: SQLConnection
    private let slot: TableSlot
    private let source: Int64
    private var statement: SQLStatement?

    init(_ key: Key, in database: SQLDatabase) throws(FlightError) {
        (self.key, self.database) = (key, database)
        connection = try database.connect(timeZone: key.timeZone)
        slot = TableSlot(name: "rows", schema: ArrowSchema(key.fields))
        source = database.add(slot)
    }

    deinit { database.remove(source) }

    /// Runs the query to its end, and plans it the first time. It blocks.
    ///
    /// - Parameter query: has passed the allow list.
    /// - Returns: nil for a result of `byteCountMax` or more.
    func result(of query: SQLSmallQuery, over rows: ArrowRecordBatch, byteCountMax: Int)
        throws(FlightError) -> Result?
    {
        (slot.table, isReusable) = (ScratchRows(rows: rows), false)
        defer { slot.table = nil }
        try connection.beginReadOnly()
        let statement = if let statement { statement } else { try prepare(query) }
        self.statement = statement
        try statement.start()
        var (batches, byteCount): ([ArrowRecordBatch], Int) = ([], 0)
        while let batch = try statement.next() {
            batches.append(batch)
            byteCount += batch.byteCount
            guard byteCount < byteCountMax else { return nil }
        }
        isReusable = statement.releaseExecution()
        return (statement.resultSchema ?? ArrowSchema([]), batches)
    }

    /// Stops the running query. Any thread may call it.
    func interrupt() { connection.interrupt() }

    private func prepare(_ query: SQLSmallQuery) throws(FlightError) -> SQLStatement {
        let hasEnums = key.fields.contains { $0.declaresType(where: \.isEnum) }
        // DuckDB would plan the query again each time if it read a temporary view.
        let statement = try SQLStatement(
            query.text(reading: "(\(SQLScanFunction.query(source, slot.schema)))"), on: connection,
            form: SQLResultForm(isStored: key.isStored, hasEnumStrings: hasEnums || key.isStored))
        guard SQLStatement.readingKinds.contains(statement.kind), statement.parameterCount == 0
        else { throw FlightError(.internal, "a small query must be a query without parameters") }
        return statement
    }
}
