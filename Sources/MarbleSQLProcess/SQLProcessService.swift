internal import Foundation
internal import MarbleArrow
package import MarbleFlight
internal import MarbleSQLSyntax
internal import NIOCore

/// The service of the SQL process: runs statements for its node, whose tables it reads.
package final class SQLProcessService: FlightService {
    private let database: SQLDatabase
    /// For statements over many rows: DuckDB's own threads may take up to 20 ms to begin.
    private let parallelDatabase: SQLDatabase
    private let node: NodeTables
    private let clients: Lane
    /// Other nodes' statements wait for these, so they must never wait for a thread behind such a statement.
    private let holderQueries: Lane
    private let rowwiseQueries: RowwiseQueries
    private let refreshes: RefreshService

    private typealias Lane = (threads: StatementThreads, parser: SQLParser)

    /// - Parameters:
    ///   - database: has no threads of its own.
    ///   - parallelDatabase: has as many as a statement may take.
    ///   - node: a client of the node's socket for this process.
    ///   - statementCountMax: how many statements are worked on at a time; others wait.
    ///   - refreshByteCountMax: the memory for the plans and intermediate results of materialized views.
    package init(
        database: SQLDatabase, parallelDatabase: SQLDatabase, node: FlightClient,
        statementCountMax: Int, refreshByteCountMax: Int
    ) {
        self.database = database
        self.parallelDatabase = parallelDatabase
        self.node = NodeTables(client: node)
        func lane(threadCount: Int) -> Lane {
            let threads = StatementThreads(countMax: threadCount)
            return (threads, SQLParser(database: database, threads: threads))
        }
        clients = lane(threadCount: statementCountMax)
        holderQueries = lane(threadCount: parallelDatabase.threadCount)
        rowwiseQueries = RowwiseQueries(database: database, threads: clients.threads)
        refreshes = RefreshService(
            database: database, parallelDatabase: parallelDatabase, node: self.node,
            threads: clients.threads, memory: RefreshMemory(byteCountMax: refreshByteCountMax))
    }

    /// The address space that the thread of a statement reserves.
    package static let threadByteCount = StatementThreads.stackByteCount

    package func doAction(
        _ action: FlightAction, writer: FlightWriter<FlightResult>, context: FlightCallContext
    ) async throws {
        switch action.type {
        case SQLRequest.describeAction:
            let description = try await describe(action.body.message(SQLRequest.self))
            try await writer.write(FlightResult(body: try ByteBuffer(message: description)))
        case SQLRequest.rowwiseScanAction:
            guard let scan = try await rowwiseScan(action.body.message(SQLRequest.self)) else {
                return
            }
            try await writer.write(FlightResult(body: try ByteBuffer(message: scan)))
        default: throw FlightError(.unimplemented, "unknown action \(action.type)")
        }
    }

    private func describe(_ request: SQLRequest) async throws -> SQLDescription {
        let parameters = try request.parameterRows()
        return try await withQuery(request, parameters, isOnlyRun: false) { query, _ in
            try await self.step(query) { try query.description(parameters) }
        }
    }

    private func rowwiseScan(_ request: SQLRequest) async throws -> SQLRowwiseScan? {
        guard let tree = try await clients.parser.tree(ofQuery: request.sql),
            let name = try await rowwiseQueries.table(of: tree)
        else { return nil }
        let syntax = SQLSyntax([tree], parameters: Self.constants(try request.parameterRows()))
        guard !syntax.readsAnyTable, !syntax.catalogUse.listsObjects else { return nil }
        let state = try await node.open(
            SQLStateRequest(
                tables: [name], transaction: request.transaction, comparisons: syntax.conditions))
        return state.tables.first.map { SQLRowwiseScan(table: name, condition: $0.condition) }
    }

    /// The values that conditions may use. Conditions are found for one run only.
    private static func constants(_ parameters: ArrowRecordBatch?) -> [SQLConstant?] {
        guard let parameters, parameters.rowCount == 1 else { return [] }
        return parameters.columns.map { SQLConstant($0) }
    }

    package func doExchange(
        reader: FlightReader<FlightData>, writer: FlightWriter<FlightData>,
        context: FlightCallContext
    ) async throws {
        try await refreshes.serve(RefreshCall(reader, writer))
    }

    package func doGet(
        _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws {
        let request = try ticket.bytes.message(SQLRequest.self)
        let parameters = try request.parameterRows()
        try await withQuery(request, parameters, isOnlyRun: parameters == nil) {
            query, state in
            var output = ResultWriter(writer)
            var next: Int = 0
            while next < parameters?.rowCount ?? 1 {
                let row: Int = next
                next += 1
                if request.change == nil || request.change?.explanation != nil {
                    try await self.copy(query, to: &output) {
                        try query.start(row: row, of: parameters)
                    }
                } else {
                    next = try await self.step(query) { try query.fill(from: row, of: parameters) }
                }
            }
            if request.change?.explanation != nil {
                // The existing rows that conflict are scans of the statement too.
                try await self.step(query) { try query.startReadingChange() }
            } else if request.change != nil {
                try await self.copy(query, to: &output) { try query.startReadingChange() }
            }
            try await output.finish(state)
        }
    }

    /// Runs a statement, and writes its result.
    private func copy(
        _ query: SQLQuery, to output: inout ResultWriter,
        _ start: @escaping @Sendable () throws -> Void
    ) async throws {
        var next = try await step(query) {
            try start()
            return try query.nextBatches()
        }
        try await output.begin(query.resultSchema)
        while true {
            try await output.write(next.batches, isFollowed: next.isAtEnd)
            guard !next.isAtEnd else { return }
            next = try await step(query) { try query.nextBatches() }
        }
    }

    /// Prepares a statement over the tables as they are now.
    private func withQuery<Result: Sendable>(
        _ request: SQLRequest, _ parameters: ArrowRecordBatch?, isOnlyRun: Bool,
        _ body: (SQLQuery, SQLState) async throws -> Result
    ) async throws -> Result {
        let change = request.change
        if let query = request.holderQuery, !database.hasHooks || query.version != ScanHooks.version
        {
            throw FlightError(.unimplemented, "the query was written for another version of DuckDB")
        }
        let (threads, parser): Lane = request.holderQuery == nil ? clients : holderQueries
        let (texts, syntax) = try await parser.check(
            request, parameters: Self.constants(parameters))
        let conditions: [String: [ScanComparison]] = try await ZonedComparisons(
            database: database, threads: threads
        ).resolve(syntax.conditions, in: request.timeZone)
        let views = Set<[UInt8]>(request.names?.views.map(\.name.sqlKey) ?? [])
        let names = syntax.tables.filter { !views.contains($0.sqlKey) } + (change?.tables ?? [])
        let state = try await node.open(
            SQLStateRequest(
                tables: syntax.readsAnyTable ? nil : names, transaction: request.transaction,
                wantsCatalog: syntax.catalogUse.listsObjects,
                wantsRowCounts: syntax.readsAnyTable || syntax.catalogUse.listsRowCounts,
                wantsDefinitions: syntax.catalogUse.describes,
                wantsBounds: database.hasHooks && !syntax.readsAnyTable,
                comparisons: conditions, holderSelection: request.holderSelection))
        let database = state.isLarge ? parallelDatabase : database
        do {
            let query = try await threads.run { [node] in
                let inputs = try StatementInputs(
                    of: request, texts, naming: names, readsRows: syntax.catalogUse.readsRows,
                    in: state,
                    of: node)
                return try SQLQuery(request, reading: inputs, in: database, isOnlyRun: isOnlyRun)
            }
            return try await body(query, state)
        } catch let error as FlightError {
            if let file = error.cause as? UnreadableFile { try await node.verify(file.path) }
            throw error
        }
    }

    /// A step of a statement, which ends if the call is cancelled.
    private func step<Result: Sendable>(
        _ query: SQLQuery, _ body: @escaping @Sendable () throws -> Result
    ) async throws -> Result {
        try await (query.isHolderQuery ? holderQueries : clients).threads.run(body) {
            query.cancel()
        }
    }
}

/// Writes the batches of one or more results of the same columns.
private struct ResultWriter {
    /// gRPC's libraries refuse messages of more than 4 MiB if they aren't told otherwise.
    private static let messageByteCountMax = 2 << 20

    private let writer: FlightWriter<FlightData>
    private var encoder: FlightBatchEncoder?
    private var rowCount = 0

    init(_ writer: FlightWriter<FlightData>) { self.writer = writer }

    mutating func begin(_ schema: ArrowSchema) async throws {
        guard encoder == nil else { return }
        let encoder = FlightBatchEncoder(schema: schema)
        self.encoder = encoder
        try await writer.gather(encoder.begin())
    }

    /// A short result leaves together with the end of the call, so that the node wakes once.
    mutating func write(_ batches: [ArrowRecordBatch], isFollowed: Bool) async throws {
        for part in batches.flatMap({ $0.parts(byteCountMax: Self.messageByteCountMax) }) {
            rowCount += part.rowCount
            for message in try encoder?.encode(part) ?? [] {
                try await writer.write(message, isFollowed: isFollowed)
            }
        }
    }

    mutating func finish(_ state: SQLState) async throws {
        guard let schema = encoder?.schema else { return }
        let summary = try ByteBuffer(
            json: SQLSummary(
                index: state.index, rows: rowCount,
                tables: state.tables.map { SystemTableName.shown($0.name) }))
        for message in try encoder?.encode(.empty(schema), appMetadata: summary) ?? [] {
            try await writer.gather(message)
        }
    }
}
