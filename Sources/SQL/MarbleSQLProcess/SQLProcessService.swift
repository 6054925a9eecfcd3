internal import MarbleArrow
package import MarbleFlight
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The service of a SQL process: runs statements for its node, whose tables it reads.
package final class SQLProcessService: FlightService {
    let databases: SQLDatabases
    let memory: SQLMemoryPlan
    let node: NodeTables
    let threads: StatementThreads
    /// Other nodes' statements wait for these, so they must never wait for a thread behind such a statement.
    let holderThreads: StatementThreads
    let calls: OpenCalls = OpenCalls()
    let results: NIOLockedValueBox<OpenResults>
    /// The results that the node writes have their own limit, so that idle cursors stop no change.
    let writtenResults: NIOLockedValueBox<OpenResults>
    let trees: BoundedCache<ExactText, [SQLSyntaxTree]> = .forTrees()
    let rowwiseQueries: RowwiseQueries
    private let refreshes: RefreshService
    private let smallQueries: SmallQueryService

    /// The address space that the thread of a statement reserves.
    package static let threadByteCount: Int = StatementThreads.stackByteCount

    /// - Parameters:
    ///   - node: a client of the node's socket for this process.
    ///   - statementCountMax: how many statements are worked on at a time; others wait.
    package init(
        databases: SQLDatabases, memory: SQLMemoryPlan, node: FlightClient, statementCountMax: Int
    ) {
        (self.databases, self.memory) = (databases, memory)
        self.node = NodeTables(client: node, aheadByteCountMax: 2 * memory.bufferByteCount)
        threads = StatementThreads(
            StatementSlots(
                countMax: statementCountMax, byteCountMax: memory.overheadByteCountMax,
                limitsCallers: memory.role != .refreshes))
        holderThreads = StatementThreads(
            StatementSlots(
                countMax: memory.role == .refreshes
                    ? statementCountMax : SQLDatabases.parallelThreadCount,
                byteCountMax: memory.overheadByteCountMax, limitsCallers: false))
        results = NIOLockedValueBox(OpenResults(byteCountMax: memory.resultByteCountMax))
        writtenResults = NIOLockedValueBox(OpenResults(byteCountMax: memory.resultByteCountMax))
        rowwiseQueries = RowwiseQueries(database: databases.serial, threads: threads)
        smallQueries = SmallQueryService(
            parser: SQLParser(database: databases.serial, threads: threads, cache: trees),
            resultByteCountMax: min(memory.bufferByteCount, 1 << 20))
        refreshes = RefreshService(
            databases: databases, node: self.node, threads: threads,
            memory: RefreshMemory(byteCountMax: memory.refreshByteCount))
    }

    package func doAction(
        _ action: FlightAction, writer: FlightWriter<FlightResult>, context: FlightCallContext
    ) async throws {
        let call = try SQLCall(context)
        switch action.type {
        case SQLRequest.describeAction:
            try await serve(action.body, for: call) { statement in
                let description = try await statement.description()
                try await writer.write(FlightResult(body: try ByteBuffer(message: description)))
            }
        case SQLRequest.rowwiseScanAction:
            try await serve(action.body, for: call) { statement in
                guard let scan = try await statement.rowwiseScan() else { return }
                try await writer.write(FlightResult(body: try ByteBuffer(message: scan)))
            }
        case SQLCall.awaitEndAction: try await calls.awaitEnd(of: call.id)
        case SQLCall.abandonAction:
            threads.releaseSlot(of: call.id)
            holderThreads.releaseSlot(of: call.id)
            try await calls.awaitEnd(of: call.id)
        default: throw FlightError(.unimplemented, "unknown action \(action.type)")
        }
    }

    package func doExchange(
        reader: FlightReader<FlightData>, writer: FlightWriter<FlightData>,
        context: FlightCallContext
    ) async throws {
        try await calls.serve(SQLCall(context)) {
            try await refreshes.serve(RefreshCall(reader, writer))
        }
    }

    package func doGet(
        _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws {
        let (call, request) = (try SQLCall(context), try ticket.bytes.message(SQLRequest.self))
        try await calls.serve(call) {
            if let query = request.smallQuery {
                try await smallQueries.serve(query, of: request, to: writer)
            } else {
                try await StatementRun(request, for: call, in: self).write(to: writer)
            }
        }
    }

    private func serve(
        _ request: ByteBuffer, for call: SQLCall, _ body: (StatementRun) async throws -> Void
    ) async throws {
        try await calls.serve(call) {
            try await body(StatementRun(request.message(SQLRequest.self), for: call, in: self))
        }
    }
}
