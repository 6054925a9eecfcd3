internal import MarbleDB
package import NIOCore

/// The coordination of one node: everything between a client's request and the `Database` that involves time or other nodes.
///
/// It reaches the outside only through ports, so the server and the simulator run the same code.
package final class Engine: Sendable {
    package let node: NodeContext
    package let pipeline: CommitPipeline
    package let commits: CommitRouter
    package let shardSetup: ShardSetup
    package let catalog: CatalogService
    package let streams: WriteStreams
    package let reads: ReadView
    package let transactions: TransactionCommitter
    package let statements: StatementRetrier
    package let scans: ScanService
    package let history: HistoryService
    package let views: ViewService
    package let jobs: PeriodicJobs
    package let scrubber: Scrubber
    private let shardWrites: ShardWriteService
    private let shardReads: ShardReadService
    private let replicas: ReplicaManager
    private let maintenance: Maintenance

    package init(_ node: NodeContext) {
        self.node = node
        pipeline = CommitPipeline(node)
        commits = CommitRouter(pipeline: pipeline)
        shardSetup = ShardSetup(pipeline)
        catalog = CatalogService(pipeline, shardSetup: shardSetup)
        shardWrites = ShardWriteService(pipeline)
        let router = ShardRouter(shardWrites)

        streams = WriteStreams(pipeline: pipeline, catalog: catalog, shards: router)
        transactions = TransactionCommitter(
            router: commits, stager: RowStager(node, catalog: catalog, streams: streams))
        let refresher = ShardRefresher(
            parker: CommitParker(node: node, router: router), stager: transactions.stager)
        statements = StatementRetrier(router: commits)

        reads = ReadView(node)
        scans = ScanService(reads)
        shardReads = ShardReadService(reads, tables: scans, refresher: refresher)
        history = HistoryService(node)
        views = ViewService(
            node, transactions: transactions, shards: ShardRefreshes(holder: refresher))

        jobs = PeriodicJobs(node)
        scrubber = Scrubber(node)
        replicas = ReplicaManager(pipeline)
        maintenance = Maintenance(
            commits: commits, expiries: ExpiryRuns(pipeline, refreshes: views))
    }

    /// Starts the background work, once Raft is running.
    package func start() {
        replicas.start(in: jobs)
        maintenance.start(in: jobs)
        scrubber.start(in: jobs)
        transactions.stager.start(in: jobs)
    }

    /// Releases the writes that are held back, and stops the background work.
    package func stop() {
        pipeline.gate.releaseAll()
        streams.stop()
        jobs.stop()
        views.stop()
        replicas.fetches.cancel(except: [])
    }

    /// Answers another node's `PeerPort.read`.
    package func answer(
        _ kind: PeerRead, _ request: ByteBuffer, from requester: SocketAddress? = nil,
        to sink: any MessageSink
    )
        async throws
    {
        switch kind {
        case .shards: try await shardReads.read(request, to: sink)
        case .changes: try await RemoteChanges.answer(request, from: requester, node, to: sink)
        case .journal: try await JournalReader.answer(request, node, to: sink)
        case .sections: try await BackupStream.answer(request, node, to: sink)
        case .pieces: try await InlinedLog.answer(request, node.raft, to: sink)
        case .round:
            try await RoundTurns(node: node).answer(request.cutMessage(), to: sink) { [views] in
                await views.takeTurn(at: $0)
            }
        }
    }

    /// Answers another node's `PeerPort.callPromptly` without blocking. Unless it throws, it calls `reply` once, on any thread.
    package func answerPromptly(
        _ request: PeerRequest, _ body: ByteBuffer, reply: @escaping @Sendable (ByteBuffer) -> Void
    ) throws(EngineError) {
        guard request == .park || request == .commitPieces || request == .holdPieces else {
            throw .notPrompt
        }
        try shardWrites.answer(request, body, reply: reply)
    }

    /// Answers another node's `PeerPort.call`.
    package func answer(_ request: PeerRequest, _ body: ByteBuffer) async throws -> ByteBuffer {
        switch request {
        case .commit, .reserve, .release: try await commits.answer(request, body)
        case .park, .commitPieces, .holdPieces: try await shardWrites.answer(request, body)
        case .check: try await pipeline.verdicts.collector.answer(body)
        case .openCut, .fixCut, .renewCut, .closeCut: try await shardReads.answer(request, body)
        case .holdChanges: try await history.holds.answer(body)
        case .report: try replicas.reporter.answer(body)
        case .captureShard, .readShard, .releaseShard:
            try await replicas.sender.answer(request, body)
        case .readLog: try await LogBackfill(node: node).answer(body)
        case .readMembers: try await LogBackfill(node: node).answerMembers()
        case .upkeep: try await maintenance.answer(body)
        case .clock: ClockCheck.answer(node)
        case .verifyLog: try await LogRepair(node: node, host: node.replicas.files).answer()
        }
    }
}
