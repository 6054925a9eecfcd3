internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import Synchronization

/// The holder's side of a round: it computes the refreshes of views for some of this node's shards.
///
/// Nothing that it does has an effect until the round commits, so it can fail or decline at any time. It takes no slot, because the
/// rounds of two nodes would otherwise wait for each other.
final class ShardRefresher: Sendable {
    typealias Emitter = @Sendable (ShardRefreshEvent) -> Void

    /// What the views of one request share.
    private final class Work: Sendable {
        let request: ShardRefreshRequest
        let state: DatabaseState
        let passes: [JournalPass.Key: JournalPass]
        let emit: Emitter
        /// The size of the results so far.
        let byteCount: Atomic<Int> = Atomic(0)

        init(
            _ request: ShardRefreshRequest, state: DatabaseState,
            passes: [JournalPass.Key: JournalPass], emit: @escaping Emitter
        ) {
            (self.request, self.state, self.passes, self.emit) = (request, state, passes, emit)
        }
    }

    /// As many as a round runs at a time, in the same order.
    private static let runningCountMax: Int = 4
    /// Of all rounds together. Further builds wait for a slot of their round's node.
    private static let buildCountMax: Int = 4

    let parker: CommitParker
    let stager: RowStager
    private let evaluator: Mutex<(any ViewEvaluator)?> = Mutex(nil)
    private let finished: Atomic<Int> = Atomic(0)
    private let buildCount: Atomic<Int> = Atomic(0)

    private var node: NodeContext { parker.node }

    init(parker: CommitParker, stager: RowStager) { (self.parker, self.stager) = (parker, stager) }

    func start(_ evaluator: any ViewEvaluator) { self.evaluator.withLock { $0 = evaluator } }

    /// Releases the evaluator, which refers to the node.
    func stop() { evaluator.withLock { $0 = nil } }

    /// How many parts of refreshes this node has computed.
    var finishedCount: Int { finished.load(ordering: .relaxed) }

    /// Serves the request of another node.
    func answer(_ request: ShardRefreshRequest, in cut: DatabaseState, to sink: any MessageSink)
        async throws
    {
        try await Heartbeats.answer(to: sink, on: node) {
            await self.run(request, in: cut, emit: $0)
        }
    }

    /// Ends each view of a request with `finished` or `declined`.
    func run(_ request: ShardRefreshRequest, in cut: DatabaseState, emit: @escaping Emitter) async {
        let views = request.views.map { cut.objects.materializedViews[id: $0.id] }
        var passes: [JournalPass.Key: JournalPass] = [:]
        for case (let view?, let own) in zip(views, request.views) {
            for (source, start) in zip(view.sources, own.starts) {
                let key = JournalPass.Key(table: source.table, start: start, followsExpiry: true)
                let pass = passes[key] ?? JournalPass()
                pass.include(source.columns)
                passes[key] = pass
            }
        }
        let work = Work(request, state: cut, passes: passes, emit: emit)
        await withTaskGroup(of: Void.self) { group in
            for (number, view) in views.enumerated() {
                if number >= Self.runningCountMax { await group.next() }
                group.addTask {
                    do { try await self.refresh(view, number: number, in: work) } catch {
                        // The message of any other error can have the values of a row.
                        let failure = EngineError(answering: error)
                        let reason = failure.passesByItself ? failure.message : "\(failure.reason)"
                        emit(.declined(view: number, reason: reason))
                    }
                }
            }
        }
    }

    private func refresh(_ view: MaterializedView?, number: Int, in work: Work) async throws {
        try Task.checkCancellation()
        let (request, own) = (work.request, work.request.views[number])
        guard let view, view.isIncremental, view.freeze == nil, !view.isVolatile,
            view.sources.count == own.starts.count,
            own.stagingTables?.count ?? view.ownTables.count == view.ownTables.count,
            !request.shards.isEmpty,
            (1...Int(ShardPool.countMax)).contains(request.shardCount),
            request.shards.allSatisfy((0..<request.shardCount).contains),
            let evaluator = evaluator.withLock({ $0 }),
            try await evaluator.version() == request.evaluatorVersion
        else { throw EngineError(.failedPrecondition, "this node can't refresh the view") }
        let builds = own.stagingTables == nil ? 0 : 1
        let isAdmitted = buildCount.add(builds, ordering: .relaxed).newValue <= Self.buildCountMax
        defer { buildCount.subtract(builds, ordering: .relaxed) }
        guard builds == 0 || isAdmitted else {
            throw EngineError(.unavailable, "this node has too many builds")
        }
        let shards = ShardSet(shards: request.shards)
        let state = try work.state.only(view.sources.map(\.table) + view.ownTables)
            .only(ShardSelection(shards, of: request.shardCount))
        try await evaluator.blocking {
            var changes: [String: WeightedRows]? = own.stagingTables == nil ? [:] : nil
            for (source, start) in zip(view.sources, own.starts) where changes != nil {
                changes?[source.table] = try await self.changes(
                    of: source, after: start, for: view, in: shards, work)
            }
            let refresh = ViewRefresh(
                view, changes: changes, ofShards: state, in: node.database,
                step: own.isCombined ? .reduce : nil)
            if changes?.values.contains(where: { $0.rowCount > 0 }) != false {
                try await evaluator.evaluate(refresh)
            }
            var delivery = ShardRefreshEvent.Delivery()
            if let tables = own.stagingTables {
                delivery.staged = try await stage(refresh, in: tables)
            } else {
                delivery.parked = try await deliver(refresh, number: number, in: work)
            }
            finished.add(1, ordering: .relaxed)
            work.emit(
                .finished(view: number, delivery, examinedRowCount: refresh.examinedRowCount))
        }
    }

    private func changes(
        of source: MaterializedView.Source, after start: RaftIndex, for view: MaterializedView,
        in shards: ShardSet, _ work: Work
    ) async throws -> WeightedRows {
        let key = JournalPass.Key(table: source.table, start: start, followsExpiry: true)
        guard let pass = work.passes[key] else { preconditionFailure("each source has a pass") }
        var changes = try await pass.changes { columns in
            var changes = try SourceChanges(
                of: MaterializedView.Source(table: source.table, columns: columns), for: view,
                after: start, through: work.state, in: node.database, clock: nil, shards: shards)
            try await JournalPass.read(into: &changes, on: node)
            if changes.isComplete { try changes.finish() }
            return changes
        }
        guard changes.isComplete else {
            throw EngineError(.outOfRange, "the journal lacks changes, so the view needs a build")
        }
        // Such a table journals a delete in any shard, so the row may have come and gone. Joins and extremes need the net change.
        if changes.rows.removedCount > 0,
            try work.state.outline(of: source.table).scattersIdenticalRows
        {
            throw EngineError(.unavailable, "rows were deleted from a table without a key")
        }
        try changes.narrow(to: source.columns, in: node.database)
        return changes.rows
    }

    /// Writes the rows of a build to the round's staging tables.
    private func stage(_ build: ViewRefresh, in tables: [String]) async throws
        -> [StagedRowsReference.Part]
    {
        let worker = node.runtime.makeWorker(name: "marble-stage")
        var parts: [StagedRowsReference.Part] = []
        for (source, name) in zip(try await build.writtenRows(), tables) {
            parts.append(
                try await stager.fill(name, from: source, session: "\(name) \(node.id)", on: worker)
            )
        }
        return parts
    }

    /// Emits the partial results, or parks the writes.
    private func deliver(_ refresh: ViewRefresh, number: Int, in work: Work) async throws
        -> [ParkedWrite]
    {
        func admit(_ byteCount: Int) throws {
            guard
                work.byteCount.add(byteCount, ordering: .relaxed).newValue
                    > CommitParker.byteCountMax
            else { return }
            throw EngineError(.resourceExhausted, "the results are too large for one commit")
        }
        guard refresh.step == nil else {
            try await refresh.partials?.forEachBatch(
                byteCountMax: min(node.messageByteCountMax / 4, 1 << 20)
            ) {
                try admit($0.byteCount)
                work.emit(.rows(view: number, $0))
            }
            return []
        }
        let budget = SharedCommitBudget(viewCount: 1, waiting: WaitingResults())
        var commit = try await refresh.finish(within: budget).commit
        let pieces = try CommitPieces(
            taking: &commit, in: node.database, byteCountMax: CommitParker.byteCountMax)
        guard commit.isEmpty else {
            throw EngineError(.internal, "the refresh of some shards has changed a whole table")
        }
        try admit(pieces.byteCount)
        return try await parker.park(pieces, in: work.request.rootTerm)
    }
}
