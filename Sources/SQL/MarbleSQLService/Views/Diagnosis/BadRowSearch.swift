internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews

/// Finds source rows that reproduce the error of a refresh (`docs/internals/view-failures.md`).
struct BadRowSearch {
    /// Ends the read of a table at a batch that causes the error.
    private struct FailingBatch: Error { let rows: ArrowRecordBatch }

    /// The refresh's message, or that of `rows` if they are certain. The two can differ if there are several bad rows.
    private(set) var message: String
    /// The descriptions of the rows that have been found so far.
    private(set) var rows: [String] = []
    /// False if `rows` fail on their own, but the refresh may never evaluate them in that way.
    private(set) var isCertain: Bool = false
    private let error: FlightError
    private let refresh: ViewRefresh
    private let tables: [SuspectTable]
    private let sql: SQLService
    /// By the names of the sources, as far as their journals have all needed columns.
    private var changes: [String: WeightedRows] = [:]

    private static let batchByteCountMax: Int = 8 << 20

    init(
        for error: FlightError, of refresh: ViewRefresh, in tables: [SuspectTable], sql: SQLService
    ) {
        self.error = error
        message = error.message
        self.refresh = refresh
        self.tables = tables
        self.sql = sql
    }

    /// Searches the changed rows, and then whole tables. If it is cancelled, `rows` may lack the partners of a joined row.
    mutating func run(readChanges: SourceChangeReader) async throws {
        for table in tables where refresh.changes != nil {
            changes[table.name] = try await readChanges(
                ViewSource(table: table.name, columns: table.columns))
        }
        let program = try ViewProgram(refresh.view)
        let excerpts: [PlanExcerpt?] = program.plan.map(PlanExcerpt.all) ?? [nil]
        for isAmongChanges in [true, false] {
            for excerpt in excerpts {
                // A part of a group, or a late or unchanged row, can cause an error that the refresh never meets.
                isCertain =
                    excerpt?.groupsRows == false && refresh.view.freeze == nil
                    && (isAmongChanges || changes.count < tables.count)
                let trial = RefreshTrial(
                    refresh: refresh, program: program, excerpt: excerpt, sql: sql,
                    expectedError: isCertain ? nil : error)
                if try await search(by: trial, isAmongChanges: isAmongChanges) { return }
            }
        }
    }

    private mutating func search(by trial: RefreshTrial, isAmongChanges: Bool) async throws -> Bool
    {
        if !isAmongChanges, try await trial.failure(with: [:]) == nil { return false }
        let read = tables.filter { trial.reads($0.name) }
        var dispensable: [SuspectTable] = []
        var samples: RefreshTrial.Samples = [:]
        for table in read where !isAmongChanges || changes[table.name]?.insertedCount ?? 0 > 0 {
            guard try await isNeeded(table, beside: samples, by: trial) else {
                dispensable.append(table)
                continue
            }
            guard try await narrow(table, in: &samples, by: trial, isAmongChanges: isAmongChanges)
            else { continue }
            try await findPartners(
                of: samples, in: read.filter { $0.name != table.name }, by: trial)
            return true
        }
        // No table is needed if several have bad rows, as in a union.
        samples = Dictionary(read.map { ($0.name, .empty($0.schema)) }) { first, _ in first }
        guard dispensable.count > 1, try await trial.failure(with: samples) == nil else {
            return false
        }
        for table in dispensable {
            if try await narrow(table, in: &samples, by: trial, isAmongChanges: isAmongChanges) {
                return true
            }
        }
        return false
    }

    /// Adds the rows that a join combines with the found ones, because the bad value may be theirs.
    private mutating func findPartners(
        of found: RefreshTrial.Samples, in others: [SuspectTable], by trial: RefreshTrial
    ) async throws {
        var samples = found
        for table in others {
            guard try await isNeeded(table, beside: samples, by: trial) else { continue }
            for isAmongChanges in [true, false] {
                if try await narrow(table, in: &samples, by: trial, isAmongChanges: isAmongChanges)
                {
                    break
                }
            }
        }
    }

    private func isNeeded(
        _ table: SuspectTable, beside samples: RefreshTrial.Samples, by trial: RefreshTrial
    ) async throws -> Bool {
        try await trial.failure(with: samples.merging([table.name: .empty(table.schema)]) { $1 })
            == nil
    }

    /// Replaces a table with its rows that cause the error, and records them. Returns false if it finds none.
    private mutating func narrow(
        _ table: SuspectTable, in samples: inout RefreshTrial.Samples, by trial: RefreshTrial,
        isAmongChanges: Bool
    ) async throws -> Bool {
        var lastMessage = message
        let bisection = RowBisection { [samples] rows in
            let failure = try await trial.failure(with: samples.merging([table.name: rows]) { $1 })
            lastMessage = failure ?? lastMessage
            return failure != nil
        }
        guard let (query, state) = try candidates(in: table, isAmongChanges: isAmongChanges),
            let batch = try await firstBatch(of: query, in: state, where: bisection.fails),
            let found = try await bisection.reduce(batch)
        else { return false }
        rows += try await table.descriptions(of: found, by: sql.process)
        if isCertain { message = lastMessage }
        samples[table.name] = found
        return true
    }

    /// The query of a table's rows, or of those that its changes have added and not removed again; nil if there are none.
    private func candidates(in table: SuspectTable, isAmongChanges: Bool) throws -> (
        query: String, state: DatabaseState
    )? {
        let list = table.columns.sqlList
        let query = "SELECT \(list) FROM \(table.name.sqlName)"
        guard isAmongChanges else { return (query, refresh.state) }
        guard let changed = changes[table.name], changed.insertedCount > 0 else { return nil }
        let netting =
            " GROUP BY \(list) HAVING sum(\(WeightedRows.weightColumn.sqlName)) > 0 ORDER BY ALL"
        return (
            changed.removedCount > 0 ? query + netting : query, try changed.state(named: table.name)
        )
    }

    private func firstBatch(
        of query: String, in state: DatabaseState,
        where fails: (ArrowRecordBatch) async throws -> Bool
    ) async throws -> ArrowRecordBatch? {
        var parts: [ArrowRecordBatch] = []
        var byteCount = 0
        func testParts() async throws {
            let batch = try ArrowRecordBatch.concatenate(exchange(&parts, with: []))
            byteCount = 0
            if try await fails(batch) { throw FailingBatch(rows: batch) }
        }
        do {
            try await sql.process.readStored(query, from: .refresh(state)) { part in
                guard part.rowCount > 0 else { return }
                parts.append(part)
                byteCount += part.byteCount
                if byteCount >= Self.batchByteCountMax { try await testParts() }
            }
            if !parts.isEmpty { try await testParts() }
            return nil
        } catch let failing as FailingBatch { return failing.rows }
    }
}
