package import MarbleArrow
package import MarbleDB
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import NIOCore

/// Has DuckDB evaluate `CHECK` and `DEFAULT` expressions. Its statements pass the allow list like a client's, and see no table but
/// the rows that they are given. They belong to no caller, so they see no named type either.
package struct SQLExpressionEvaluator: ExpressionEvaluator {
    private let tables: SQLTables
    private let process: any SQLProcessCalling
    private var timeZone: String?
    private var sequences: (any SequenceSource)?
    private var memory: StreamMemory?

    private static let table: String = "marble_written"
    /// DuckDB reads so many rows with one thread, and so in their order.
    private static let orderedRowCountMax: Int = 1 << 18
    /// As large as a batch can be.
    private static let resultByteCountMax: Int = 1 << 30
    /// A result exists in parts, and as their concatenation.
    private static let copyCount: Int = 2

    package init(tables: SQLTables, process: any SQLProcessCalling) {
        self.tables = tables
        self.process = process
    }

    /// The evaluator for a writer whose session has a time zone; nil for UTC. Expressions are evaluated before their rows are
    /// proposed, so replicas never need the zone.
    package func inTimeZone(_ timeZone: String?) -> SQLExpressionEvaluator {
        var evaluator: SQLExpressionEvaluator = self
        evaluator.timeZone = timeZone
        return evaluator
    }

    package func defaults(of columns: ArrowSchema, rowCount: Int) async throws -> ArrowRecordBatch {
        // An insert must name a column.
        var filler: String = "marble_row"
        while columns.fields.contains(where: { $0.name.sqlKey == filler.sqlKey }) { filler += "_" }
        let target: String = StatementTree.target
        let change = SQLSearchSteps(
            preparations: columns.creating(
                target, like: "SELECT *, true AS \(filler) FROM \(Self.table)", flag: filler),
            result: "SELECT * EXCLUDE (\(filler)) FROM \(target)", reads: nil, tables: [Self.table])
        let state = try DatabaseState(rows: .empty(columns), named: Self.table)
        let values: ArrowRecordBatch = try await run(
            SQLRequest(
                sql: "INSERT INTO \(target) (\(filler)) SELECT true FROM range(\(rowCount))",
                change: change), on: state, evaluating: "a DEFAULT")
        return try state.outline(of: Self.table).storedForm(of: values)
    }

    package func drawing(from sequences: any SequenceSource) -> SQLExpressionEvaluator {
        var evaluator: SQLExpressionEvaluator = self
        evaluator.sequences = sequences
        return evaluator
    }

    package func reserving(in memory: StreamMemory?) -> SQLExpressionEvaluator {
        var evaluator: SQLExpressionEvaluator = self
        evaluator.memory = memory
        return evaluator
    }

    package func generatedColumns(of rows: ArrowRecordBatch) async throws -> ArrowRecordBatch {
        guard rows.rowCount <= Self.orderedRowCountMax else {
            let half: Int = rows.rowCount / 2
            let parts: [ArrowRecordBatch] = try await [
                generatedColumns(of: rows.slice(offset: 0, length: half)),
                generatedColumns(of: rows.slice(offset: half, length: rows.rowCount - half)),
            ]
            try memory?.requireRoom(Self.copyCount * (parts[0].byteCount + parts[1].byteCount))
            return try .concatenate(parts)
        }
        let target: String = StatementTree.target
        // Unlike a select list, SET refuses aggregates, window functions and UNNEST.
        let steps: [String] = rows.rowCount == 0 ? rows.schema.generating(in: target) : []
        let fields: [ArrowField] = rows.schema.generatedFields
        let names: String = fields.map(\.name.sqlName).joined(separator: ", ")
        let values: String = fields.compactMap(\.enclosedGeneration).joined(separator: ", ")
        let change: SQLSearchSteps = SQLSearchSteps(
            preparations: [
                "CREATE TEMP TABLE \(target) AS SELECT \(steps.isEmpty ? names : "*") FROM \(Self.table) LIMIT 0"
            ], steps: steps, result: "SELECT \(names) FROM \(target)", reads: nil,
            tables: [Self.table])
        let state: DatabaseState = try DatabaseState(rows: rows, named: Self.table)
        let found: ArrowRecordBatch = try await run(
            SQLRequest(
                sql: "INSERT INTO \(target) (\(names)) SELECT \(values) FROM \(Self.table)",
                change: change), on: state,
            evaluating:
                "the generated column \(fields.prefix(8).map(\.name.sqlName).joined(separator: " or "))"
        )
        return try state.outline(of: Self.table).storedForm(of: found)
    }

    package func violation(of checks: [TableCheck], in rows: ArrowRecordBatch) async throws
        -> CheckViolation?
    {
        let conditions: [String] = checks.map(Self.violation)
        let cases: [String] = conditions.enumerated().map { "WHEN \($1) THEN \($0)" }
        let query: String = """
            SELECT CAST(CASE \(cases.joined(separator: " ")) ELSE 0 END AS BIGINT) AS marble_check, * \
            FROM \(Self.table) WHERE \(conditions.joined(separator: " OR ")) LIMIT 1
            """
        let found: ArrowRecordBatch = try await run(
            SQLRequest(sql: query), on: DatabaseState(rows: rows, named: Self.table),
            evaluating: Self.subject(checks))
        guard found.rowCount > 0 else { return nil }
        var check: TableCheck = checks[0]
        if case .int(let position) = found.columns[0].value(at: 0),
            checks.indices.contains(Int(position))
        {
            check = checks[Int(position)]
        }
        return CheckViolation(check: check, row: found.select(Array(1..<found.columns.count)))
    }

    package func bind(_ checks: [TableCheck], to columns: ArrowSchema) async throws {
        let state = try DatabaseState(rows: .empty(columns), named: Self.table)
        for check in checks {
            guard SequenceCall.arguments(in: check.expression).isEmpty else {
                throw SequenceUse.misplaced
            }
            let list: String =
                check.columns.isEmpty ? "1" : check.columns.map(\.sqlName).joined(separator: ", ")
            _ = try await run(
                SQLRequest(
                    sql:
                        "SELECT 1 FROM (SELECT \(list) FROM \(Self.table)) WHERE \(Self.violation(check))"
                ), on: state, evaluating: Self.subject([check]))
        }
    }

    package func references(in check: TableCheck) async throws -> [ColumnReference]? {
        let unread = ArrowSchema([ArrowField("marble_row", .bool)])
        let rows: ArrowRecordBatch = try await run(
            SQLRequest(sql: ExpressionTree.query(for: check.expression)),
            on: DatabaseState(rows: .empty(unread), named: Self.table),
            evaluating: Self.subject([check]))
        return ExpressionTree(rows).references
    }

    /// As in DuckDB's own tables, only a value that converts to 0 is a violation.
    private static func violation(_ check: TableCheck) -> String {
        "CAST((\(check.expression)) AS INTEGER) = 0"
    }

    private static func subject(_ checks: [TableCheck]) -> String {
        "the CHECK constraint "
            + checks.prefix(8).map { "\"\($0.name)\"" }.joined(separator: " or ")
    }

    private func run(_ request: SQLRequest, on state: DatabaseState, evaluating subject: String)
        async throws -> ArrowRecordBatch
    {
        do {
            return try await tables.exposing(rows: state, sequences: sequences) { token in
                var request: SQLRequest = request
                request.transaction = token
                request.timeZone = timeZone
                let ticket = FlightTicket(try ByteBuffer(message: request))
                let work = SQLWork(request, of: RunningStatements.own?.caller)
                return try await RunningStatements.interruptibly {
                    try await process.call(for: work) {
                        try await Self.rows(of: ticket, from: $0, in: memory)
                    }
                }
            }
        } catch var error as FlightError {
            error.message = "\(subject) can't be evaluated: \(error.message)"
            throw error
        }
    }

    /// The result of a statement as one batch.
    static func rows(
        of ticket: FlightTicket, from client: SQLChannel, in memory: StreamMemory? = nil
    ) async throws -> ArrowRecordBatch {
        var rows = CollectedRows(byteCountMax: resultByteCountMax)
        for try await data in try await client.doGet(ticket) {
            guard try rows.append(data) else {
                throw FlightError(
                    .resourceExhausted,
                    "its values exceed \(byteText(resultByteCountMax)); send smaller batches")
            }
            try memory?.requireRoom(copyCount * rows.byteCount)
        }
        return try rows.batch()
    }
}
