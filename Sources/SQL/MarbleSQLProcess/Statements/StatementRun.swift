internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLSyntax
internal import NIOConcurrencyHelpers

/// Runs or describes the statement of one call, within the capacity of the process.
final class StatementRun {
    /// An unfinished result with so many rows counts as large, so that a cursor is refused before its first row.
    private static let largeResultRowCountMin: Int = 8192
    /// How long a change waits for room for its large result.
    private static let writePatience: Duration = .seconds(10)

    /// A change has no room for its result. It frees its buffers, waits for so many bytes, and runs again.
    private struct Postponement: Error {
        let byteCount: Int
    }

    /// Why a statement is run again after it has failed for lack of memory in the serial instance.
    private enum Repetition {
        /// Other statements have exhausted that memory.
        case displaced
        /// It needs more by itself, as for wide rows, so it is treated like a statement over many rows.
        case outgrown
    }

    private let request: SQLRequest
    private let parameters: ArrowRecordBatch?
    private let call: SQLCall
    private let service: SQLProcessService
    private let threads: StatementThreads
    private var step: StatementSlots.Step
    private var kind: SQLDatabases.Kind = .serial
    /// Nil during the first attempt.
    private var repetition: Repetition?
    /// Nil until a part of the result has been sent.
    private var sentByteCount: Int?
    private var isResultOpen: Bool = false

    init(_ request: SQLRequest, for call: SQLCall, in service: SQLProcessService) throws {
        (self.request, self.call, self.service) = (request, call, service)
        parameters = try request.parameterRows()
        threads = request.holderQuery == nil ? service.threads : service.holderThreads
        step = StatementSlots.Step(call: call.id, caller: call.caller)
    }

    /// The values that conditions may use. Conditions are found for one run only.
    private var constants: [SQLConstant?] {
        guard let parameters, parameters.rowCount == 1 else { return [] }
        return parameters.columns.map { SQLConstant($0) }
    }

    func description() async throws -> SQLDescription {
        try await withQuery(isOnlyRun: false, isOnlyBound: parameters == nil) { query, _ in
            try await run(query) { [parameters] in try query.description(parameters) }
        }
    }

    func rowwiseScan() async throws -> SQLRowwiseScan? {
        try await parsing { parser in
            guard let tree = try await parser.tree(ofQuery: request.sql),
                let name = try await service.rowwiseQueries.table(of: tree)
            else { return nil }
            let syntax = SQLSyntax([tree], parameters: constants)
            guard !syntax.readsAnyTable, !syntax.catalogUse.listsObjects else { return nil }
            let state = try await service.node.open(
                SQLStateRequest(
                    tables: [name], transaction: request.transaction, comparisons: syntax.conditions
                ))
            return state.tables.first.map { SQLRowwiseScan(table: name, condition: $0.condition) }
        }
    }

    func write(to writer: FlightWriter<FlightData>) async throws {
        defer { if isResultOpen { results.withLockedValue { $0.close(call) } } }
        let parameters = parameters
        try await withQuery(isOnlyRun: parameters == nil, isOnlyBound: false) { query, state in
            // A change that uses a sequence can't be postponed, so it waits before it has produced anything.
            if isWritten, query.usesSequences, step.byteCount > 0, !isResultOpen {
                try await waitForRoom(
                    byteCount: retainedByteCount(afterStepOf: service.memory.bufferByteCount))
            }
            var output = ResultWriter(writer)
            var next: Int = 0
            while next < parameters?.rowCount ?? 1 {
                let row: Int = next
                next += 1
                if request.change == nil || request.change?.explanation != nil {
                    try await copy(query, to: &output) { try query.start(row: row, of: parameters) }
                } else {
                    next = try await run(query) { try query.fill(from: row, of: parameters) }
                }
            }
            if request.change?.explanation != nil {
                // The existing rows that conflict are scans of the statement too.
                try await run(query) { try query.startReadingChange() }
            } else if request.change != nil {
                try await copy(query, to: &output) { try query.startReadingChange() }
            }
            try await output.finish(index: state.index, tables: state.tables.map(\.name))
        }
    }

    /// Runs a statement, and writes its result.
    private func copy(
        _ query: SQLQuery, to output: inout ResultWriter,
        _ start: @escaping @Sendable () throws -> Void
    ) async throws {
        let byteCountMax = service.memory.bufferByteCount
        // A change can be postponed only before its first row, so its first step decides whether it is large.
        let rowCountMin: Int = isWritten ? Self.largeResultRowCountMin : 0
        var next = try await run(query) {
            try start()
            return try query.nextBatches(byteCountMax: byteCountMax, rowCountMin: rowCountMin)
        }
        while true {
            try await admit(next.batches, isAtEnd: next.isAtEnd, of: query)
            try await output.begin(query.resultSchema)
            try await output.write(next.batches, isFollowed: next.isAtEnd)
            guard !next.isAtEnd else { return }
            next = try await run(query) { try query.nextBatches(byteCountMax: byteCountMax) }
        }
    }

    /// Throws or waits if the result could back up with these rows, and the process has no room for that.
    private func admit(_ batches: [ArrowRecordBatch], isAtEnd: Bool, of query: SQLQuery)
        async throws
    {
        let earlierByteCount = sentByteCount
        let byteCount = batches.reduce(0) { $0 + $1.byteCount }
        let total = (earlierByteCount ?? 0) + byteCount
        sentByteCount = total
        let buffer = service.memory.bufferByteCount
        let isLarge =
            total >= buffer
            || !isAtEnd && batches.reduce(0) { $0 + $1.rowCount } >= Self.largeResultRowCountMin
        guard !isResultOpen, isLarge, isReadByClient || isWritten else { return }
        let retained = retainedByteCount(afterStepOf: byteCount)
        // Idle results must not fill the memory to which other statements are displaced.
        if isWritten || repetition != .displaced {
            isResultOpen = results.withLockedValue { $0.open(call, byteCount: retained) }
        }
        guard !isResultOpen else { return }
        guard isWritten else { throw OpenResults.refusal }
        // A second run would repeat the rows that the node has received, and use further values of a sequence.
        guard earlierByteCount == nil, !query.usesSequences else {
            return try await waitForRoom(byteCount: retained)
        }
        sentByteCount = nil
        throw Postponement(byteCount: retained)
    }

    /// What an open result holds, if one step produces so many bytes.
    private func retainedByteCount(afterStepOf byteCount: Int) -> Int {
        2 << 20 + 4 * service.memory.bufferByteCount + 2 * byteCount + request.overheadByteCount
    }

    private func waitForRoom(byteCount: Int) async throws {
        let deadline = ContinuousClock.now + Self.writePatience
        while !results.withLockedValue({ $0.open(call, byteCount: byteCount) }) {
            guard .now < deadline else { throw OpenResults.refusalOfWrite }
            try await Task.sleep(for: .milliseconds(20))
        }
        isResultOpen = true
    }

    private var isReadByClient: Bool { request.isForClient == true }

    /// The node limits refreshes itself.
    private var isWritten: Bool { request.isForWrite == true && service.memory.role != .refreshes }

    private var results: NIOLockedValueBox<OpenResults> {
        isWritten ? service.writtenResults : service.results
    }

    private var hasOpenResults: Bool { service.results.withLockedValue { !$0.isEmpty } }

    /// Prepares the statement over the tables as they are now.
    private func withQuery<Result>(
        isOnlyRun: Bool, isOnlyBound: Bool, _ body: (SQLQuery, SQLState) async throws -> Result
    ) async throws -> Result {
        while true {
            do {
                let (query, state) = try await prepare(
                    isOnlyRun: isOnlyRun, isOnlyBound: isOnlyBound)
                do { return try await body(query, state) } catch {
                    if kind == .parallel { await threads.cleanUp { query.abandon() } }
                    throw error
                }
            } catch let postponement as Postponement {
                try await waitForRoom(byteCount: postponement.byteCount)
            } catch let error as FlightError {
                if let file = error.cause as? UnreadableFile {
                    try await service.node.verify(file.path)
                }
                guard error.reason == .outOfMemory, kind == .serial, repetition == nil,
                    sentByteCount == nil, let next = possibleRepetition
                else { throw advising(error) }
                repetition = next
            }
        }
    }

    /// Nil if a second attempt would take memory that other callers may need.
    private var possibleRepetition: Repetition? {
        let isAlone = service.calls.count <= 1
        guard step.lane == .ordinary else { return isAlone ? nil : .displaced }
        if hasOpenResults || service.calls.isMinority(call.caller) { return .displaced }
        return isAlone ? .outgrown : nil
    }

    /// Adds that a retry can help, if the statement has had to share its memory.
    private func advising(_ error: FlightError) -> FlightError {
        guard error.reason == .outOfMemory, service.calls.count > 1 else { return error }
        var error = error
        error.message += ". Other statements were running, so a retry may succeed"
        return error
    }

    /// The instance of DuckDB for the current step, unless it reads many rows.
    private var smallKind: SQLDatabases.Kind {
        repetition == nil ? .serial : step.lane == .ordinary ? .parallel : .reserve
    }

    /// Parsing decides the lane of a statement, so a short text is parsed in the best lane that it could get.
    private func parsing<Result>(_ body: (SQLParser) async throws -> Result) async throws -> Result
    {
        step.byteCount = request.overheadByteCount
        step.lane = step.byteCount > 0 ? .ordinary : call.isOperator ? .operators : .brief
        let parser = SQLParser(
            database: try service.databases.database(smallKind), threads: threads,
            cache: service.trees)
        return try await StatementThreads.$step.withValue(step) { try await body(parser) }
    }

    private func prepare(isOnlyRun: Bool, isOnlyBound: Bool) async throws -> (SQLQuery, SQLState) {
        let hasHooks = service.databases.serial.hasHooks
        if let query = request.holderQuery, !hasHooks || query.version != ScanHooks.version {
            throw FlightError(.unimplemented, "the query was written for another version of DuckDB")
        }
        let (texts, syntax, conditions) = try await parsing { parser in
            let (texts, syntax) = try await parser.check(request, parameters: constants)
            let conditions = try await ZonedComparisons(database: parser.database, threads: threads)
                .resolve(syntax.conditions, in: request.timeZone)
            return (texts, syntax, conditions)
        }
        let views = Set<[UInt8]>(request.names?.views.map(\.name.sqlKey) ?? [])
        let names =
            syntax.tables.filter { !views.contains($0.sqlKey) } + (request.change?.tables ?? [])
        let state = try await service.node.open(
            SQLStateRequest(
                tables: syntax.readsAnyTable ? nil : names, transaction: request.transaction,
                wantsCatalog: syntax.catalogUse.listsObjects,
                wantsRowCounts: syntax.readsAnyTable || syntax.catalogUse.listsRowCounts,
                wantsDefinitions: syntax.catalogUse.describes,
                wantsBounds: hasHooks && !syntax.readsAnyTable,
                comparisons: conditions, holderSelection: request.holderSelection))
        classify(syntax, state, readsRows: !isOnlyBound && syntax.catalogUse.readsRows)
        kind = state.isLarge ? .parallel : smallKind
        // The setting costs another statement, so it is skipped where few results can be large.
        let limitsBuffer =
            (isReadByClient || isWritten)
            && service.memory.bufferByteCount < SQLMemoryPlan.bufferByteCountMax
            && (results.withLockedValue { !$0.isEmpty }
                || (step.byteCount > 0 || syntax.isUnbounded) && service.calls.count > 2)
        let query = try await run(nil) { [request, service, kind] in
            let inputs = try StatementInputs(
                of: request, texts, naming: names, readsRows: syntax.catalogUse.readsRows,
                in: state, of: service.node)
            let query = try SQLQuery(
                request, reading: inputs, in: service.databases.database(kind), isOnlyRun: isOnlyRun
            )
            if limitsBuffer { query.limitBuffer(toByteCount: service.memory.bufferByteCount) }
            return query
        }
        return (query, state)
    }

    /// Chooses the lane and the memory of the steps after parsing.
    private func classify(_ syntax: SQLSyntax, _ state: SQLState, readsRows: Bool) {
        let tables = state.tables.filter { SystemTableName.name(ofStored: $0.name) == nil }
        let inspects =
            tables.count < state.tables.count || syntax.catalogUse.listsObjects
            || request.prelude?.isEmpty == false
        if readsRows, !tables.isEmpty || syntax.isUnbounded || syntax.generatesSeries && !inspects {
            step.lane = .ordinary
            if syntax.generatesRows || tables.contains(where: \.fillsBuffers) {
                step.byteCount += 2 << 20 + service.memory.bufferByteCount
            }
        }
    }

    /// Runs a step, which interrupts the query if the call is cancelled.
    private func run<Result: Sendable>(
        _ query: SQLQuery?, _ body: @escaping @Sendable () throws -> Result
    ) async throws -> Result {
        try await StatementThreads.$step.withValue(step) {
            try await threads.run(body) { query?.cancel() }
        }
    }
}
