internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleStore
internal import MarbleViews
internal import NIOCore

/// Runs the queries of one refresh. Their results stay in this process, as far as `RefreshMemory` has room, and else go to the node.
final class RefreshWorkspace: Workspace {
    private let view: ViewConnection
    private let call: RefreshCall
    private let service: RefreshService
    private var state: RefreshState
    /// The slots that read the node's tables, by the names of those.
    private var scanned: [String: (slot: TableSlot, selection: SQLRowSelection?)]
    /// The tables that have been written since the node opened `state`.
    private var written: Set<String> = []
    private var sourceChanges: [String: ScratchTable] = [:]
    /// The node's names for the scratch tables that it has.
    private var spilled: [String: String] = [:]
    private var reservedByteCount: Int = 0

    /// A result is read, and streamed to the node, in parts of about this size.
    private static let partByteCount: Int = 4 << 20
    /// A table in memory is one batch, and one message.
    private static let tableByteCountMax: Int = 32 << 20

    init(_ view: ViewConnection, _ call: RefreshCall, state: RefreshState, service: RefreshService)
    {
        (self.view, self.call, self.state, self.service) = (view, call, state, service)
        scanned = view.tables.mapValues { ($0, nil) }
        fillSlots()
    }

    deinit { service.memory.release(reservedByteCount) }

    func addChanges(of request: RefreshRequest, sent: inout [ArrowRecordBatch])
        async throws
    {
        for case (let source, let changes?) in zip(
            request.sources + [PlanShare.partials], request.changes + [request.partials])
        {
            switch changes {
            case .sent: sourceChanges[source] = try await store(WeightedBatch(sent.removeFirst()))
            case .stored(let name): sourceChanges[source] = try scratchTable(onNode: name)
            case .journal(let name, let condition, let list):
                // In the text of a query, the condition's log indexes would require a new plan each time.
                var selection = SQLRowSelection(condition: condition)
                selection.isExact = true
                sourceChanges[source] = ScratchTable(
                    name: "(SELECT \(list) FROM \(try scan(name, selection)))", .insertions)
            }
        }
    }

    var skipsBatches: Bool { ScanHooks.areAvailable }

    func changes(of table: String) -> ScratchTable? { sourceChanges[table] }

    // MARK: The node's tables

    private func table(_ name: String) throws -> SQLState.Table {
        guard let table = state.state.tables.first(where: { $0.name == name }) else {
            throw FlightError(.internal, "the refresh has no table \"\(name)\"")
        }
        return table
    }

    private func fillSlots() {
        for table in state.state.tables {
            guard let (slot, selection) = scanned[table.name] else { continue }
            // No client waits for the first rows of a refresh's scan.
            let source = NodeTable(
                table, schema: slot.schema, in: (state.state.id, isLarge: false),
                selection: SQLRowSelection(), node: service.node)
            if let selection { source.fix(selection) }
            slot.table = source
        }
    }

    private func reopen() async throws {
        state = try await call.reply(to: .reopen).appMetadata.message(RefreshState.self)
        written = []
        fillSlots()
    }

    /// Returns the table's item of `FROM`.
    private func scan(_ name: String, _ selection: SQLRowSelection? = nil) throws -> String {
        let (slot, sql) = view.occupy(
            with: try service.node.source(table(name), of: state.state, where: nil))
        scanned[name] = (slot, selection)
        fillSlots()
        return sql
    }

    private func scratchTable(onNode name: String) throws -> ScratchTable {
        guard let summary = state.summaries[name] else {
            throw FlightError(.internal, "the node lacks an intermediate result")
        }
        let table = ScratchTable(name: try scan(name), summary)
        spilled[table.name] = name
        return table
    }

    func primaryKey(of name: String) -> [String] { (try? table(name).primaryKey) ?? [] }

    func fields(_ names: [String], of table: String) -> [ArrowField] {
        guard let schema = view.tables[table]?.schema else { return [] }
        return names.compactMap(schema.index(of:)).map { schema.fields[$0] }
    }

    func rows(withKeys keys: ArrowRecordBatch, of name: String, columns: [String]) async throws
        -> ArrowRecordBatch?
    {
        let primaryKey = try table(name).primaryKey
        let positions = primaryKey.compactMap(keys.schema.index(of:))
        let isPrimary = !primaryKey.isEmpty && positions.count == primaryKey.count
        guard let schema = view.tables[name]?.schema,
            case let keys = isPrimary ? keys.select(positions) : keys,
            keys.schema.fields.allSatisfy(Self.comparesByBytes),
            WeightedBatch.areAlike(
                keys.schema.fields, fields(keys.schema.fields.map(\.name), of: name)),
            case let wanted = columns.compactMap(schema.index(of:)), wanted.count == columns.count,
            // The node would decode the other columns too.
            !isPrimary || 2 * wanted.count >= schema.fields.count
        else { return nil }
        let firsts = DistinctRows.firstPositions(in: keys.columns, rowCount: keys.rowCount)
        let nullable = keys.columns.filter { $0.nullCount > 0 }
        let distinct = firsts.indices.filter { row in
            firsts[row] == row && !nullable.contains { $0.isNull(row) }
        }
        let reply = try await call.reply(
            to: isPrimary
                ? .lookUp(table: name, columns: wanted) : .find(table: name, columns: wanted),
            distinct.count == keys.rowCount ? keys : keys.take(rows: distinct))
        guard reply.dataHeader.readableBytes > 0 else { return nil }
        return try ArrowRecordBatch(schema: schema.select(wanted), columns: reply.rows().columns)
    }

    func rows(inRanges ranges: ScratchTable, of table: String, before: Int, after: Int) async throws
        -> ScratchTable
    {
        let seek = RefreshStep.Seek(
            table: table, ranges: spilled[ranges.name], before: before, after: after,
            result: nextScratchName)
        let reply = try await call.reply(to: .seek(seek), ranges.rows?.batch())
        guard reply.dataHeader.readableBytes == 0 else {
            return try await store(WeightedBatch(reply.rows()))
        }
        try await reopen()
        return try scratchTable(onNode: seek.result)
    }

    /// Whether DuckDB equates two values only if the table does.
    private static func comparesByBytes(_ field: ArrowField) -> Bool {
        switch field.type {
        case .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64, .date32,
            .timestamp(.microsecond, _), .utf8:
            // A UUID is stored in its one canonical spelling.
            field.declaredType == nil || field.declaredType == .uuid
        default: false
        }
    }

    func apply(_ changes: ScratchTable, to name: String) async throws {
        var changes = changes
        // Rows that no query has computed still have the Arrow types of their source.
        if let rows = changes.rows,
            !WeightedBatch.areAlike(rows.fields, view.tables[name]?.schema.fields ?? [])
        {
            changes = try await store(changes.sql)
        }
        if var rows = changes.rows {
            // The leading columns of a stage's key determine any others.
            let key = try table(name).primaryKey
            try rows.dropOverwritten(keyCount: key.prefix { $0.hasPrefix("marble_") }.count)
            try await call.send(.write(table: name), rows.batch())
        } else {
            guard let scratch = spilled[changes.name] else {
                preconditionFailure("only stored rows are applied")
            }
            try await call.send(.apply(scratch: scratch, table: name))
        }
        written.insert(name)
    }

    func insert(_ query: String, into table: String) async throws {
        try await read(query) {
            if $0[0].rowCount > 0 { try await call.send(.write(table: table), Self.joined($0)) }
        }
        written.insert(table)
    }

    // MARK: Intermediate results

    private var nextScratchName: String { "marble:scratch \(spilled.count)" }

    func store(_ query: String) async throws -> ScratchTable {
        try await store { try await read(query, $0) }
    }

    func store(_ query: String, orElse lean: () -> String?) async throws -> ScratchTable {
        try await store { take in
            var hasRows = false
            do {
                try await read(query) {
                    hasRows = true
                    try await take($0)
                }
            } catch let error as FlightError where error.reason == .outOfMemory && !hasRows {
                // The node first repeats the refresh with the memory of large statements.
                guard view.database !== service.databases.serial, let lean = lean() else {
                    throw error
                }
                try await read(lean, take)
            }
        }
    }

    func store(_ rows: WeightedBatch) async throws -> ScratchTable {
        try await store { try await $0([rows.batch()]) }
    }

    private func store(_ produce: (([ArrowRecordBatch]) async throws -> Void) async throws -> Void)
        async throws -> ScratchTable
    {
        let name = nextScratchName
        let reservedBefore = reservedByteCount
        var (held, isSpilled): ([ArrowRecordBatch], Bool) = ([], false)
        try await produce { batches in
            held += batches
            let byteCount = batches.reduce(0) { $0 + $1.byteCount }
            if !isSpilled, reservedByteCount - reservedBefore + byteCount <= Self.tableByteCountMax,
                service.memory.reserve(byteCount, beside: reservedByteCount)
            {
                return reservedByteCount += byteCount
            }
            let rows = try Self.joined(exchange(&held, with: []))
            for part in rows.rowCount == 0
                ? [rows] : rows.parts(byteCountMax: 2 * Self.partByteCount)
            { try await call.send(.spill(scratch: name), part) }
            service.memory.release(
                exchange(&reservedByteCount, with: reservedBefore) - reservedBefore)
            isSpilled = true
        }
        guard !isSpilled else {
            try await reopen()
            return try scratchTable(onNode: name)
        }
        let rows = try Self.joined(held)
        return ScratchTable(
            name: view.occupy(with: ScratchRows(rows: rows)).sql, WeightedBatch(rows))
    }

    private static func joined(_ batches: [ArrowRecordBatch]) throws -> ArrowRecordBatch {
        try batches.count == 1 ? batches[0] : .concatenate(batches)
    }

    // MARK: Queries

    func texts(of query: String) async throws -> [[String?]] {
        var rows: [[String?]] = []
        try await read(query) { rows += $0.flatMap(\.textRows) }
        return rows
    }

    /// Calls `take` at least once, and with at least one batch.
    private func read(_ text: String, _ take: ([ArrowRecordBatch]) async throws -> Void)
        async throws
    {
        let query =
            if let kept = view.take(text) { kept } else {
                try await service.threads.run { [view] in try view.prepare(text) }
            }
        if written.contains(where: { name in query.scans.contains { $0.slot === view.tables[name] }
        }) {
            try await reopen()
        }
        let tables = query.scans.compactMap { $0.slot.table as? NodeTable }
        do { try await read(query, scanning: tables, take) } catch {
            if Task.isCancelled, view.database !== service.databases.serial {
                for table in tables { table.cancel() }
                await service.threads.cleanUp { query.statement.abandon() }
            }
            throw error
        }
    }

    private func read(
        _ query: ViewConnection.Query, scanning tables: [NodeTable],
        _ take: ([ArrowRecordBatch]) async throws -> Void
    ) async throws {
        for part in 0... {
            let (batches, isAtEnd) = try await service.threads.run { [view] in
                do {
                    if part == 0 { try query.statement.start() }
                    var (batches, byteCount): ([ArrowRecordBatch], Int) = ([], 0)
                    while let batch = try query.statement.next() {
                        batches.append(batch)
                        byteCount += batch.byteCount
                        if byteCount >= Self.partByteCount { return (batches, false) }
                    }
                    view.keep(query)
                    return (batches, true)
                } catch { throw tables.lazy.compactMap(\.failure).first ?? error }
            } interrupt: { [view] in
                view.connection.interrupt()
                for table in tables { table.cancel() }
            }
            if !batches.isEmpty || part == 0 {
                try await take(
                    batches.isEmpty
                        ? [.empty(query.statement.resultSchema ?? ArrowSchema([]))] : batches)
            }
            if isAtEnd { return }
        }
    }
}
