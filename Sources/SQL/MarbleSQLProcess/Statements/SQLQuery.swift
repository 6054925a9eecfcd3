internal import Foundation
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax
internal import NIOConcurrencyHelpers

/// A statement over tables as they were at one moment. Blocking; used by one thread at a time, but for `cancel()`.
final class SQLQuery: @unchecked Sendable {
    // Sendable: it is handed from thread to thread.

    private var statement: SQLStatement
    private let workspace: StatementWorkspace
    /// The statement that reads the rows of a change.
    private let result: SQLText
    private let change: SQLSearchSteps?
    /// Of parameters with numbers, which a change may have in both of its statements, those of each.
    private let numbers: [[Int]]?
    /// What `SQLSearchSteps.existing` means.
    private let existing: [(SQLExistingRows, NodeTable)]
    /// Whether a table has an `ENUM`, whose values results have as the table's strings.
    private let readsEnums: Bool
    /// Whether it calls `nextval`, so that a second run would use further values.
    let usesSequences: Bool
    /// Whether the connection has begun its read-only transaction.
    private var isReadOnly = false
    private let isCancelled = NIOLockedValueBox(false)
    private var resultParameters: ArrowRecordBatch?
    private lazy var parameterRows: SQLParameterRows? = SQLParameterRows(statement, on: connection)
    private static let batchCountAtOnce = 8

    private var connection: SQLConnection { workspace.connection }

    /// - Parameters:
    ///   - request: has passed `SQLParser.check`.
    ///   - isOnlyRun: whether it will be started, and not described.
    /// - Throws: `invalidArgument` with DuckDB's message for a statement that it can't run.
    init(
        _ request: SQLRequest, reading inputs: StatementInputs, in database: SQLDatabase,
        isOnlyRun: Bool
    ) throws(FlightError) {
        var sql = inputs.catalogText?.text ?? inputs.texts.statement
        let change = request.change
        let renumbered = (inputs.texts.result.map { [sql, $0] } ?? []).map {
            $0.numberingParameters()
        }
        numbers = renumbered.allSatisfy(\.numbers.isEmpty) ? nil : renumbered.map(\.numbers)
        (sql, result) = (renumbered.first?.text ?? sql, renumbered.last?.text ?? SQLText(""))
        self.change = change
        existing = inputs.existing
        readsEnums = inputs.hasEnums
        usesSequences = inputs.sequences != nil
        let workspace = try StatementWorkspace(for: request, reading: inputs, in: database)
        self.workspace = workspace
        let isStored = request.isStored == true
        let form = SQLResultForm(isStored: isStored, hasEnumStrings: readsEnums || isStored)
        do throws(FlightError) {
            sql = try workspace.defineNames(for: sql)
            // Parsing already evaluates a `PRAGMA`, so statements about the catalog are never reused.
            statement = try SQLStatement(
                sql, after: change?.explanation.map { $0 + " " } ?? "",
                on: workspace.connection, form: form, isOnlyRun: isOnlyRun && inputs.catalog == nil)
        } catch {
            throw workspace.callbackFailure ?? error
        }
        let kinds =
            change == nil || change?.explanation != nil
            ? SQLStatement.readingKinds : SQLStatement.fillingKinds
        guard kinds.contains(statement.kind) else { throw UnsupportedStatement.error(sql).status }
        if change != nil { statement.inferAssignedTypes(from: StatementTree.target) }
    }

    var parameterCount: Int { statement.parameterCount }

    /// The result's columns and the parameters to announce; with `values`, only the columns for those.
    func description(_ values: ArrowRecordBatch?) throws(FlightError) -> SQLDescription {
        var columns: ArrowSchema? = change == nil ? try statement.expectedSchema() : ArrowSchema([])
        let dependsOnValues: Bool =
            columns == nil
            || statement.sites.all.contains(where: \.mayShapeResult)
        var parameters = ArrowSchema([])
        if let values, values.rowCount > 0 {
            if dependsOnValues {
                try start(row: 0, of: values)
                columns = statement.resultSchema
            }
        } else {
            let inference = try ParameterInference(
                statement, isChange: change != nil, on: connection)
            if columns == nil || inference.correctsResult { columns = inference.resultSchema }
            parameters = try addingResultParameters(to: inference.parameterSchema)
        }
        return SQLDescription(
            schema: Data(ArrowIPC.encodeEncapsulatedSchema(columns ?? ArrowSchema([]))),
            parameterSchema: Data(ArrowIPC.encodeEncapsulatedSchema(parameters)),
            dependsOnValues: dependsOnValues)
    }

    /// A change has the parameters of `ON CONFLICT` and `RETURNING` in its second statement.
    private func addingResultParameters(to schema: ArrowSchema) throws(FlightError) -> ArrowSchema {
        guard let change, change.result.contains(where: { "?$".contains($0) }) else {
            return schema
        }
        let others: [ArrowField] = try ParameterInference(
            SQLStatement(
                result, on: connection,
                form: statement.form.isStored ? statement.form : SQLResultForm()), isChange: true,
            on: connection
        ).parameterSchema.fields
        guard let numbers else { return ArrowSchema(schema.fields + others) }
        let fields = Dictionary(
            zip(numbers.joined(), schema.fields + others), uniquingKeysWith: { first, _ in first })
        return ArrowSchema(
            fields.sorted { $0.key < $1.key }.map {
                ArrowField("\($0)", $1.type, metadata: $1.metadata)
            })
    }

    /// Runs the statement, with the parameters of a row.
    func start(row: Int, of parameters: ArrowRecordBatch?) throws(FlightError) {
        if let parameters {
            try bind(row, of: parameters)
        } else if statement.parameterCount > 0 {
            throw FlightError(
                .invalidArgument,
                "the statement has \(statement.parameterCount) parameters, but no values were given"
            )
        }
        // Behind the allow list, DuckDB itself keeps a query from changing the catalog that all connections share. A change is
        // our own statement on a temporary table.
        if change == nil, !isReadOnly {
            try connection.beginReadOnly()
            isReadOnly = true
        }
        try naming { () throws(FlightError) in
            try statement.start(isInReadOnlyTransaction: isReadOnly)
        }
    }

    /// Runs a change for one or more rows of parameters, and returns the row after them.
    func fill(from row: Int, of parameters: ArrowRecordBatch?) throws(FlightError) -> Int {
        if let parameters, parameters.rowCount > 1, !isCancelled.withLockedValue({ $0 }),
            let end = parameterRows?.run(from: row, of: parameters)
        {
            return end
        }
        try start(row: row, of: parameters)
        while try next() != nil {}
        return row + 1
    }

    private func bind(_ row: Int, of parameters: ArrowRecordBatch) throws(FlightError) {
        guard change != nil else { return try statement.bind(row, of: parameters) }
        let valueCount = parameters.columns.count
        var own = Array(0..<min(statement.parameterCount, valueCount))
        var others = Array(own.count..<valueCount)
        if let numbers {
            let count = numbers.joined().max() ?? 0
            guard count == valueCount else { throw SQLStatement.misfit(count, valueCount) }
            (own, others) = (numbers[0].map { $0 - 1 }, numbers[1].map { $0 - 1 })
        }
        try statement.bind(row, of: parameters.select(own))
        resultParameters = parameters.select(others).slice(offset: row, length: 1)
    }

    /// Goes on to the rows that the statement has found for a write.
    func startReadingChange() throws(FlightError) {
        guard let change else { return }
        for (rows, table) in existing { table.fix(try selection(of: rows, in: table)) }
        for step in change.steps {
            try naming { () throws(FlightError) in try connection.run(step) }
        }
        statement = try SQLStatement(
            result, on: connection,
            form: SQLResultForm(isStored: true, hasEnumStrings: readsEnums), isOnlyRun: true)
        try statement.bind(0, of: resultParameters ?? ArrowRecordBatch.empty(ArrowSchema([])))
        try naming { () throws(FlightError) in try statement.start() }
    }

    /// The rows of a table that have the keys of the new rows.
    private func selection(of rows: SQLExistingRows, in table: NodeTable) throws(FlightError)
        -> SQLRowSelection
    {
        let names = rows.keys.map(\.sqlName)
        let isComplete: String = names.map { "\($0) IS NOT NULL" }.joined(separator: " AND ")
        let search = try SQLStatement(
            "SELECT \(names.joined(separator: ", ")) FROM \(StatementTree.target) WHERE \(isComplete)",
            on: connection, form: SQLResultForm(hasEnumStrings: true), isOnlyRun: true)
        try search.start()
        var batches: [ArrowRecordBatch] = []
        var keyCount: Int = 0
        while let batch = try search.next() {
            keyCount += batch.rowCount
            guard keyCount <= table.recordedKeyCountMax else { return SQLRowSelection() }
            batches.append(batch)
        }
        let columns: [Int] = rows.keys.compactMap(table.schema.index(of:))
        guard columns.count == rows.keys.count else { return SQLRowSelection() }
        return table.filter(ScanPredicate(columns: columns, of: table.schema, in: batches))
            .selection
    }

    var resultSchema: ArrowSchema { statement.resultSchema ?? ArrowSchema([]) }

    func next() throws(FlightError) -> ArrowRecordBatch? {
        try naming { () throws(FlightError) in try statement.next() }
    }

    /// Some of the next rows, so that threads don't change for each batch.
    ///
    /// - Parameter rowCountMin: small batches are collected until they have so many rows.
    func nextBatches(byteCountMax: Int, rowCountMin: Int = 0) throws(FlightError) -> (
        batches: [ArrowRecordBatch], isAtEnd: Bool
    ) {
        var batches: [ArrowRecordBatch] = []
        var (rowCount, byteCount): (Int, Int) = (0, 0)
        while batches.count < Self.batchCountAtOnce || rowCount < rowCountMin,
            byteCount < byteCountMax
        {
            guard let batch = try next() else { return (batches, true) }
            rowCount += batch.rowCount
            byteCount += batch.byteCount
            batches.append(batch)
        }
        return (batches, false)
    }

    /// Says of a table that can't be read what the node has said, and which settings memory depends on.
    private func naming<Result>(
        _ body: () throws(FlightError) -> Result
    ) throws(FlightError) -> Result {
        guard !isCancelled.withLockedValue({ $0 }) else {
            throw FlightError(.cancelled, "the statement was cancelled")
        }
        do throws(FlightError) { return try body() } catch {
            throw (workspace.callbackFailure ?? error).namingMemorySettings
        }
    }

    /// Limits the rows that DuckDB computes ahead of their reader, if the library allows that.
    func limitBuffer(toByteCount byteCount: Int) {
        try? connection.run("SET SESSION streaming_buffer_size = '\(byteCount)B'")
    }

    /// See `SQLStatement.abandon()`.
    func abandon() {
        cancel()
        statement.abandon()
    }

    /// Ends what runs. From any thread. DuckDB forgets an interrupt when it begins a statement, so repeat the call until the
    /// step has returned.
    func cancel() {
        isCancelled.withLockedValue { $0 = true }
        workspace.interrupt()
    }
}
