internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews

/// The node's end of an incremental refresh: it sends the changes to the SQL process, and carries out the steps that come back.
final class RefreshExchange {
    private let refresh: ViewRefresh
    private let sql: SQLService
    private var scratch: [String: WeightedRows] = [:]
    /// The scratch tables that are complete, and the journals that are read in place.
    private var states: [String: DatabaseState] = [:]

    /// Nil unless the view follows watermarks.
    private var epoch: WindowEpoch?

    /// The SQL process scans larger changes, instead of receiving them at once.
    private static let sentByteCountMax: Int = 8 << 20
    private static let foundByteCountMax: Int = 16 << 20

    private var database: Database { sql.host.database }

    init(_ refresh: ViewRefresh, sql: SQLService) {
        var sql = sql
        let log = ScanLog()
        sql.scanLog = log
        (self.refresh, self.sql) = (refresh, sql)
        refresh.countScannedRows { log.examinedRowCount { !$0.hasPrefix("marble:scratch") } }
    }

    /// - Parameter isLenient: see `WindowEpoch`.
    func run(isLarge: Bool, isLenient: Bool = false) async throws {
        guard let windows = refresh.windows else { return try await exchange(isLarge: isLarge) }
        epoch = WindowEpoch(
            from: windows.times.old.microseconds, to: windows.times.new.microseconds,
            openMicroseconds: windows.openMicroseconds, isLenient: isLenient)
        while epoch?.isFinished == false {
            (scratch, states) = ([:], [:])
            try await exchange(isLarge: isLarge)
        }
        windows.openMicroseconds = epoch?.openMicroseconds
        refresh.ignoredChangeCount = epoch?.ignoredCount ?? 0
        refresh.lateTimes = LateSQL.range(covering: epoch?.lateTimes, refresh.lateTimes)
    }

    private func exchange(isLarge: Bool) async throws {
        let opening = try await opening(isLarge: isLarge)
        try await sql.host.callProcess(for: nil) { client in
            let call = client.doExchange()
            defer { call.cancel() }
            var steps = call.responses.makeAsyncIterator()
            for message in opening { try await call.writer.gather(message) }
            while try await serve(&steps, call.writer) {}
            while try await steps.next() != nil {}
        }
    }

    private func program() throws -> String {
        let (view, cache) = (refresh.view, sql.resources.renamedPrograms)
        guard !SourceNames(toCurrent: view.sources).isEmpty else { return view.plan }
        if let known = cache[view.programID] { return known }
        let text = try ViewProgram(view).jsonText
        cache.insert(text, for: view.programID, cost: text.utf8.count)
        return text
    }

    private func opening(isLarge: Bool) async throws -> [FlightData] {
        let view = refresh.view
        var request = RefreshRequest(
            viewID: view.programID, program: try program(), table: view.table,
            stageTables: view.stageTables,
            sources: view.sources.map(\.table))
        request.scattersIdenticalRows = try refresh.state.outline(of: view.table)
            .scattersIdenticalRows
        (request.expiry, request.isLarge) = (
            ExpiryAnalysis.upstreamExpiry(in: refresh, of: sql.host.database), isLarge
        )
        request.times = [refresh.times.old.microseconds, refresh.times.new.microseconds]
        request.epoch = epoch
        request.aging = refresh.watch.map {
            AgingWatch(
                sinceMicroseconds: $0.since.microseconds, agingSources: $0.aging.sources,
                hasKey: $0.aging.hasKey)
        }
        var sent: [FlightData] = []
        for (number, source) in view.sources.enumerated() {
            var changes: RefreshRequest.Changes?
            if let rows = refresh.appended[source.table] {
                let name = "marble:journal \(number)"
                states[name] = try rows.state(named: name)
                let list = zip(rows.columns, source.columns + [SourceChanges.timeColumn]).map {
                    "\($0.sqlName) AS \($1.sqlName), "
                }
                changes = .journal(
                    name, condition: rows.condition,
                    selectList: list.joined() + "1 AS \(WeightedRows.weightColumn.sqlName)")
            } else {
                changes = try pass(refresh.appliedChanges?[source.table], number: number, in: &sent)
            }
            request.changes.append(changes)
        }
        if let step = refresh.step {
            request.share = try ViewPlacer(sql: sql).share(step, of: view, in: refresh.state)
        }
        if case .combine(let rows)? = refresh.step {
            request.partials = try pass(rows, number: view.sources.count, in: &sent)
        }
        return [try FlightData(message: request)] + sent
    }

    /// Adds few rows to the messages, and lets the process scan others. Nil if there are none.
    private func pass(_ rows: WeightedRows?, number: Int, in sent: inout [FlightData]) throws
        -> RefreshRequest.Changes?
    {
        guard let rows, rows.rowCount > 0 else { return nil }
        if let batch = try rows.batch(byteCountMax: Self.sentByteCountMax) {
            sent.append(try FlightData(message: number, rows: batch))
            return .sent
        }
        let name = "marble:scratch source \(number)"
        (scratch[name], states[name]) = (rows, try rows.state(named: name))
        return .stored(name)
    }

    /// Opens the tables as they are now, and carries out steps. Returns true once the process needs them opened again.
    private func serve(
        _ steps: inout FlightReader<FlightData>.AsyncIterator, _ writer: FlightWriter<FlightData>
    ) async throws -> Bool {
        for name in Array(scratch.keys) where states[name] == nil {
            try scratch[name]?.finish()
            states[name] = try scratch[name]?.state(named: name)
        }
        let summaries = scratch.mapValues {
            ScratchTable.Summary(
                rowCount: $0.rowCount, insertedCount: $0.insertedCount,
                removedCount: $0.removedCount, columnsWithNulls: $0.columnsWithNulls)
        }
        let names = refresh.view.sources.map(\.table) + refresh.view.ownTables + states.keys
        let tables = sql.resources.tables
        return try await tables.exposing(
            .refresh(refresh.state.adding(Array(states.values))), of: sql, reading: []
        ) { token in
            let state = try await tables.open(SQLStateRequest(tables: names, token: token))
            try await writer.write(FlightData(message: RefreshState(state, summaries: summaries)))
            while let data = try await steps.next() {
                switch try data.appMetadata.message(RefreshStep.self) {
                case .write(PlanShare.partials): try refresh.addPartial(data.rows())
                case .write(let table):
                    var rows: WeightedRows?
                    try append(data.rows(), to: &rows)
                    try await apply(rows, to: table)
                case .spill(let name): try append(data.rows(), to: &scratch[name])
                case .apply(let name, let table): try await apply(scratch[name], to: table)
                case .lookUp(let table, let columns):
                    try await writer.write(
                        FlightData(
                            message: table, rows: rows(withKeys: data.rows(), of: table, columns)))
                case .find(let table, let columns):
                    let rows = try SnapshotRows(refresh.state, of: database).rows(
                        withValues: data.rows(), of: table, columns: columns,
                        byteCountMax: Self.foundByteCountMax)
                    refresh.countScannedRows { [count = rows?.rowCount ?? 0] in count }
                    try await writer.write(FlightData(message: table, rows: rows))
                case .seek(let seek):
                    try await writer.write(
                        FlightData(message: seek.table, rows: rows(for: seek, in: data)))
                case .reopen: return true
                case .finishEpoch(let next):
                    epoch = next
                    return false
                case .finish(let count, let lateTimes, let skipsRows):
                    (refresh.ignoredChangeCount, refresh.lateTimes) = (count, lateTimes)
                    refresh.skipsRows = skipsRows
                    return false
                }
            }
            throw FlightError(.internal, "the SQL process has ended a refresh without finishing it")
        }
    }

    private func append(_ batch: ArrowRecordBatch, to rows: inout WeightedRows?) throws {
        if rows == nil { rows = try WeightedRows(schema: batch.schema, in: database) }
        try rows?.append(batch)
    }

    private func apply(_ rows: WeightedRows?, to table: String) async throws {
        guard let rows, refresh.view.ownTables.contains(table) else {
            throw FlightError(.internal, "a refresh can't write these rows to \"\(table)\"")
        }
        try await refresh.apply(rows, to: table)
    }

    /// Nil if the rows have become a scratch table.
    private func rows(for seek: RefreshStep.Seek, in data: FlightData) throws -> ArrowRecordBatch? {
        var ranges = seek.ranges.flatMap { scratch[$0] }
        if seek.ranges == nil { try append(data.rows(), to: &ranges) }
        guard let ranges else {
            throw FlightError(.internal, "the node lacks an intermediate result")
        }
        let rows = try SnapshotRows(refresh.state, of: database).rows(
            inRanges: ranges, of: seek.table, before: seek.before, after: seek.after)
        refresh.countScannedRows { [count = rows.rowCount] in count }
        let batch = try rows.batch(byteCountMax: Self.foundByteCountMax)
        if batch == nil { scratch[seek.result] = rows }
        return batch
    }

    /// Nil if the rows are too large. Their size is unknown, so each lookup takes as many keys as the previous ones suggest.
    private func rows(withKeys keys: ArrowRecordBatch, of table: String, _ columns: [Int])
        async throws -> ArrowRecordBatch?
    {
        let snapshot = SnapshotRows(refresh.state, of: database)
        var (parts, start, rowCount, byteCount): ([ArrowRecordBatch], Int, Int, Int) = ([], 0, 0, 0)
        repeat {
            let fitting =
                rowCount == 0
                ? 256 : min(Self.foundByteCountMax / (byteCount / rowCount + 1) + 1, 16_384)
            let part = keys.slice(offset: start, length: min(fitting, keys.rowCount - start))
            let rows = try await snapshot.rows(withKeys: part, of: table).rows
            (start, rowCount, byteCount) = (
                start + part.rowCount, rowCount + rows.rowCount, byteCount + rows.byteCount
            )
            guard byteCount <= Self.foundByteCountMax else { return nil }
            parts.append(rows.select(columns))
        } while start < keys.rowCount
        refresh.countScannedRows { [rowCount] in rowCount }
        return try parts.count == 1 ? parts[0] : .concatenate(parts)
    }
}
