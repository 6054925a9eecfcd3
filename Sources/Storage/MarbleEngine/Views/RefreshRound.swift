internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import NIOConcurrencyHelpers

/// Refreshes related views from one snapshot (`docs/internals/view-groups.md`). Any number of nodes may do so at the same time.
///
/// The views share one commit, except that slow views and their readers commit later. A commit is omitted if only time has
/// passed, and has changed none of its views.
struct RefreshRound {
    /// A view that has left the round, with the duration of its evaluation, if it had one.
    typealias Exit = (id: String, outcome: RefreshOutcome, duration: Duration?)

    private enum Phase {
        case waiting
        /// The task may still wait for its slot.
        case running(Task<Void, Never>, slot: Int, since: Instant)
        case evaluated(Commit, ViewProgress.Position)
        case ended(RefreshOutcome)
    }

    private struct Member {
        let refresher: ViewRefresher
        let plan: RoundPlan.Member
        /// The positions in `members` of its sources.
        let sources: [Int]
        var hasReaders: Bool = false
        var hasBacklog: Bool = false
        /// Whether the round has nothing for it but a later time, as far as is known.
        var isIdle: Bool = false
        var phase: Phase = .waiting
        /// The base index of its rows, if they lack writes of the snapshot.
        var staleIndex: RaftIndex?
        /// The failure of this view, or of an upstream one.
        var failure: EngineError?
        var duration: Duration?
        var output: ViewOutput?
        /// If it needed no refresh: by name, the upstream outputs whose cleanups a rollup must still learn of.
        var bypassed: [String: ViewOutput] = [:]
        /// Counts the memory of its commit and its output.
        var reservation: WaitingResults.Reservation?
        /// The entry that has committed it.
        var entry: RaftIndex?
    }

    private enum Event: Sendable {
        case evaluated(Int, ViewRefresher.Evaluation)
        case ended(Int, RefreshOutcome)
        case tick
    }

    private let plan: RoundPlan
    private let node: NodeContext
    private let evaluator: any ViewEvaluator
    private let transactions: TransactionCommitter
    private let clock: ViewClock
    private let slots: RefreshSlots
    private let shards: ShardRefreshes
    private let reporter: RefreshReporter
    private let budget: SharedCommitBudget
    private let release: @Sendable ([Exit]) -> Void
    private let events:
        (stream: AsyncStream<Event>, continuation: AsyncStream<Event>.Continuation) =
            AsyncStream.makeStream()
    /// Each after its sources.
    private var members: [Member] = []
    /// Positions in `members`. The quickest views start first.
    private var waiting: [Int] = []
    private var running: [Int] = []
    private var evaluated: [Int] = []
    private var exits: [Exit] = []
    /// Nil unless the holders of shards refresh some of the views.
    private var holders: ShardRound?
    /// The slot of the latest evaluation. A commit that follows keeps it, because the rows are still in memory.
    private var finishedSlot: Int?
    /// The value of `now()`; nil unless a member follows the clock.
    private var time: CommitTime?
    /// Those of `members` that aren't idle, until they leave.
    private let reported: NIOLockedValueBox<[ViewRefresher?]> = NIOLockedValueBox([])

    /// A view is slow if it takes this much longer than twice the time of the views that wait for it.
    static let patience: Duration = .seconds(1)
    private static let ticksPerReport: Int = 4
    private static let runningCountMax: Int = 4
    /// A view that waits longer for a slot continues in a new round, so that it doesn't retain an old snapshot.
    private static let slotWaitMax: Duration = .seconds(10)
    private static let cancellation: EngineError = EngineError(
        .failedPrecondition,
        "the refresh was cancelled; to prevent further attempts, run ALTER MATERIALIZED VIEW … PAUSE",
        cause: RefreshOutcome.Cancellation()
    )
    /// From so many examined rows on, a change of stages alone commits, because each further check would repeat the work.
    private static let discardedRowCountMax: UInt64 = 100_000

    private var catalog: SharedCatalog { node.database.catalog }

    /// - Parameter release: gets each view of the plan exactly once.
    init(
        _ plan: RoundPlan, on node: NodeContext, evaluator: any ViewEvaluator,
        transactions: TransactionCommitter, clock: ViewClock, slots: RefreshSlots,
        shards: ShardRefreshes, release: @escaping @Sendable ([Exit]) -> Void
    ) {
        (self.plan, self.node, self.evaluator) = (plan, node, evaluator)
        (self.transactions, self.clock, self.release) = (transactions, clock, release)
        (self.slots, self.shards) = (slots, shards)
        reporter = RefreshReporter(node: node, router: transactions.router)
        budget = SharedCommitBudget(viewCount: plan.members.count, waiting: slots.waitingResults)
    }

    mutating func run() async {
        defer { holders?.end() }
        do {
            if let early = try await begin() { return release(early) }
        } catch {
            guard !members.isEmpty, !plan.isProbe else {
                return release(allLeaving(.failed(EngineError(answering: error))))
            }
            for member in members {
                exits.append(
                    (
                        member.plan.view.id,
                        await reporter.outcome(of: member.refresher, after: error), nil
                    ))
            }
            return release(exits)
        }
        let ticker = startTicker()
        defer { ticker.cancel() }
        var iterator = events.stream.makeAsyncIterator()
        while true {
            startReady()
            if isCommitDue {
                await commit(evaluated.sorted())
                startReady()
                dismissStalled()
                if !running.isEmpty { release(exchange(&exits, with: [])) }
            }
            if let slot = finishedSlot.take() { slots.release(slot) }
            guard !running.isEmpty, let event = await iterator.next() else { break }
            handle(event)
        }
        for number in members.indices { end(number, .lost) }
        release(exits)
    }

    /// Takes the snapshot, or returns the outcomes of all views.
    private mutating func begin() async throws -> [Exit]? {
        if let (view, time) = plan.cause {
            try await node.barrier.linearize()
            guard catalog.progress(of: view)?.position.microseconds == time else {
                return allLeaving(.lost)
            }
        }
        if plan.claims { await reporter.claim(plan.members.map(\.view)) }
        var reading: CommitTime?
        if plan.definitionChanges.isEmpty, plan.members.contains(where: \.followsClock) {
            reading = try await clock.read()
        } else if plan.claims || !plan.isRequested && plan.cause == nil {
            try await node.barrier.linearize()
        }
        var numbers: [String: Int] = [:]
        for own in plan.members {
            let currentAt = own.currentAt.flatMap { plan.reading?.time(at: $0) }
            guard
                let refresher = ViewRefresher(
                    own.view, on: node, clock: clock, currentAt: currentAt,
                    verifiedAt: own.verifiedAt.flatMap { plan.reading?.time(at: $0) },
                    recomputation: own.recomputation)
            else {
                return allLeaving(.lost)
            }
            let sources = own.view.sources.compactMap { numbers[$0.table] }
            for source in sources { members[source].hasReaders = true }
            numbers[own.view.table] = members.count
            members.append(Member(refresher: refresher, plan: own, sources: sources))
        }
        if !plan.definitionChanges.isEmpty {
            for change in plan.definitionChanges { try await transactions.router.change(change) }
            try await node.barrier.linearize()
            return allLeaving(.done)
        }
        if let view = plan.members.first?.view, view.isOutdated == true {
            try await evaluator.replan(view)
            try await node.barrier.linearize()
            return allLeaving(.done)
        }
        if node.database.isDistributed, members.allSatisfy(isCurrent) { return allLeaving(.done) }
        let passed = members.map { ($0.refresher, $0.hasReaders) }
        if let result = try await shards.passOn(plan, passed, by: evaluator) {
            return plan.members.enumerated().map { number, member in
                let outcome: RefreshOutcome =
                    result == .cancelled(number) ? .failed(Self.cancellation) : .done
                return (member.view.id, outcome, nil)
            }
        }
        if let reading { time = clock.time(reading, for: members.map(\.refresher)) }
        waiting = members.indices.map { (members[$0].plan.expectedDuration, $0) }.sorted(by: <).map(
            \.1)
        let snapshot = try await takeSnapshot()
        var passes: [JournalPass.Key: JournalPass] = [:]
        for number in members.indices {
            let refresher = members[number].refresher
            // The snapshot may have the rows of a later position.
            guard !refresher.isSuperseded else { return allLeaving(.lost) }
            for source in catalog.views.sourceViews(of: refresher.view)
            where plan.isGrouped && numbers[source.table] == nil
                && !catalog.hasAllWrites(source, since: snapshot.index)
            {
                // If a write has arrived since the plan was made, the next plan includes this source.
                guard members[number].plan.acceptsStaleSource,
                    let progress = catalog.progress(of: source),
                    progress.positionEntry <= snapshot.index
                else { return allLeaving(.lost) }
                members[number].staleIndex = progress.position.baseIndex
            }
            members[number].hasBacklog = hasBacklog(members[number])
            members[number].isIdle =
                time != nil && !members[number].hasBacklog
                && members[number].sources.allSatisfy { members[$0].isIdle }
            try refresher.prepare(from: snapshot, passes: &passes)
        }
        reported.withLockedValue { $0 = members.map { $0.isIdle ? nil : $0.refresher } }
        return nil
    }

    private func allLeaving(_ outcome: RefreshOutcome) -> [Exit] {
        plan.members.map { ($0.view.id, outcome, nil) }
    }

    /// Only a commit ends a claim or a report.
    private func hasBacklog(_ member: Member) -> Bool {
        let (view, progress) = (member.refresher.view, member.refresher.progress)
        return progress.claimant != nil || progress.report != nil
            || member.plan.recomputation != nil
            || catalog.backlogTime(of: view, at: progress.position) != nil
            || catalog.hasUnreportedCleanup(for: view, at: progress.position)
            || member.plan.followsClock && !view.isPublished
    }

    /// Whether a view is known to be current without a snapshot, which can involve other nodes.
    private func isCurrent(_ member: Member) -> Bool {
        let view = member.refresher.view
        return !view.readsClock && catalog.views.sourceViews(of: view).isEmpty
            && !hasBacklog(member) && !member.refresher.isSuperseded
    }

    private mutating func takeSnapshot() async throws -> DatabaseState {
        let tables = Set(members.flatMap(\.refresher.tables)).sorted()
        let ordered = waiting.map { (members[$0].refresher, members[$0].hasReaders) }
        if !plan.isProbe,
            let shared = try await shards.begin(ordered, reading: tables, by: evaluator)
        {
            holders = shared.round
            return shared.snapshot
        }
        return try await ReadView(node).state(of: tables, allowsCaseVariants: true).byOwnNames
    }

    private func startTicker() -> Task<Void, Never> {
        let all = members.map(\.refresher)
        return node.runtime.spawn {
            [node, plan, reporter, reported, signal = events.continuation] in
            var count = 0
            while (try? await node.runtime.sleep(
                for: RefreshReporter.interval / Self.ticksPerReport)) != nil
            {
                count += 1
                signal.yield(.tick)
                guard !plan.isProbe, count.isMultiple(of: Self.ticksPerReport) else { continue }
                // An idle view is reported too once it has failed.
                let due = zip(all, reported.withLockedValue { $0 }).filter {
                    $1 != nil || $0.unexplainedFailure != nil
                }
                await reporter.report(due.map(\.0))
            }
        }
    }

    // MARK: Evaluating

    private mutating func startReady() {
        while running.count < Self.runningCountMax,
            let number = waiting.first(where: { members[$0].sources.allSatisfy(hasResult) })
        {
            start(number)
        }
    }

    /// Leaves the views that only lack a slot to another round, if much slower views have all slots.
    private mutating func dismissStalled() {
        let stalled = waiting.filter {
            members[$0].sources.allSatisfy(hasResult)
                && runsOnlySlowViews(comparedTo: members[$0].plan.usualDuration)
        }
        for number in stalled { end(number, .lost) }
    }

    private func runsOnlySlowViews(comparedTo duration: Duration) -> Bool {
        running.allSatisfy { number in
            guard case .running(_, let slot, _) = members[number].phase else { return false }
            return max(slots.runningTime(of: slot) ?? .zero, members[number].plan.expectedDuration)
                > Self.patience + duration * 2
        }
    }

    private func hasResult(_ number: Int) -> Bool {
        switch members[number].phase {
        case .waiting, .running: false
        case .evaluated, .ended: true
        }
    }

    private mutating func start(_ number: Int) {
        let (refresher, hasReaders) = (members[number].refresher, members[number].hasReaders)
        var outputs: [String: ViewOutput] = [:]
        for source in members[number].sources.map({ members[$0] }) {
            outputs[source.plan.view.table] = source.output
            outputs.merge(source.bypassed) { own, _ in own }
            guard let index = source.staleIndex else { continue }
            guard members[number].plan.acceptsStaleSource else {
                return end(number, source.failure.map { .blocked($0) } ?? .lost)
            }
            (members[number].staleIndex, members[number].failure) = (index, source.failure)
        }
        let hasChanges =
            members[number].hasBacklog
            || outputs.values.contains {
                $0.hasChanges
                    || refresher.view.freeze != nil
                        && $0.cleanups.contains {
                            $0.remainder(after: refresher.progress.position) != nil
                        }
            }
        guard hasChanges || refresher.view.readsClock else {
            members[number].bypassed = outputs.filter { !$0.value.cleanups.isEmpty }
            return end(number, .done)
        }
        guard !hasChanges || !plan.isProbe else { return end(number, .outdated) }
        members[number].isIdle = !hasChanges
        reported.withLockedValue { $0[number] = hasChanges ? refresher : nil }
        let time = members[number].plan.followsClock ? time : nil
        let (slot, admission) = slots.request(for: refresher, members[number].plan)
        let task = node.runtime.spawn {
            [
                node, evaluator, plan, reporter, budget, outputs, shards, holders,
                signal = events.continuation
            ] in
            do {
                if let admission {
                    for await _ in admission {}
                    try Task.checkCancellation()
                }
                try await evaluator.blocking {
                    let shared = try await holders?.takeResult(of: refresher.view)
                    if shared == nil, holders?.includes(refresher.view) == true {
                        shards.noteFallback(of: refresher.view)
                    }
                    let result = try await refresher.evaluate(
                        by: evaluator, after: outputs, hasReaders: hasReaders, budget: budget,
                        at: time, in: plan, router: reporter.router, shared: shared)
                    signal.yield(.evaluated(number, result))
                }
            } catch  where plan.isProbe {
                signal.yield(.ended(number, .outdated))
            } catch  where refresher.isCancelled {
                // A cancelled task can't commit the report.
                node.runtime.spawn {
                    let outcome = await reporter.outcome(of: refresher, after: Self.cancellation)
                    signal.yield(.ended(number, outcome))
                }
            } catch {
                signal.yield(.ended(number, await reporter.outcome(of: refresher, after: error)))
            }
        }
        move(number, to: .running(task, slot: slot, since: node.runtime.now))
    }

    private mutating func handle(_ event: Event) {
        switch event {
        case .tick:
            for number in waiting + running { members[number].refresher.releaseFlushedRows() }
            for number in running where members[number].refresher.isSuperseded {
                // A view that another node has advanced would be ahead of the others, or behind them.
                if catalog.views[id: members[number].plan.view.id] != nil {
                    for other in evaluated { end(other, .lost) }
                }
                end(number, .lost)
            }
            for number in running { stopIfDue(number) }
        case .evaluated(let number, let result):
            guard case .running(_, let slot, _) = members[number].phase else { return }
            members[number].duration = slots.runningTime(of: slot)
            members[number].output = result.output
            members[number].reservation = result.reservation
            slots.noteCommitting(slot)
            finishedSlot = slot
            move(number, to: .evaluated(result.commit, result.position))
        case .ended(let number, let outcome):
            guard case .running(_, let slot, _) = members[number].phase else { return }
            members[number].duration = slots.runningTime(of: slot)
            end(number, outcome)
            if plan.isProbe { return }
            // One passing fault doesn't divide a group.
            if case .failed(let error) = outcome,
                !error.passesByItself || members[number].plan.hasFailed
            {
                return
            }
            for other in members.indices { end(other, .lost) }
        }
    }

    /// Stops an evaluation that was cancelled, that has to give up its slot, or that has waited too long for one.
    private mutating func stopIfDue(_ number: Int) {
        let member = members[number]
        guard case .running(let task, let slot, let since) = member.phase else { return }
        guard !member.refresher.isCancelled else { return task.cancel() }
        var deferral = member.plan.deferral ?? RoundPlan.Deferral(since: since, duration: .zero)
        if let time = slots.runningTime(of: slot) {
            guard slots.offer(slot) else { return }
            deferral.since = node.runtime.now
            deferral.duration = max(deferral.duration, time)
        } else if node.runtime.now - since < Self.slotWaitMax {
            return
        }
        if holders?.includes(member.plan.view) == true { shards.noteFallback(of: member.plan.view) }
        end(number, .deferred(deferral))
    }

    private mutating func move(_ number: Int, to phase: Phase) {
        switch exchange(&members[number].phase, with: phase) {
        case .waiting: waiting.removeAll { $0 == number }
        case .running: running.removeAll { $0 == number }
        case .evaluated: evaluated.removeAll { $0 == number }
        case .ended: preconditionFailure("a view leaves its round once")
        }
        if case .running = phase { running.append(number) }
        if case .evaluated = phase { evaluated.append(number) }
    }

    /// Lets a view leave, unless it has left. Its readers leave too if they may have used rows that it doesn't commit.
    private mutating func end(_ number: Int, _ outcome: RefreshOutcome) {
        let member = members[number]
        if case .ended = member.phase { return }
        if case .running(let task, let slot, _) = member.phase {
            task.cancel()
            slots.release(slot)
        }
        move(number, to: .ended(outcome))
        member.refresher.releaseInputs()
        reported.withLockedValue { $0[number] = nil }
        exits.append((member.plan.view.id, outcome, member.duration))
        switch outcome {
        case .done: break
        // Its readers find the same rows in the snapshot.
        case .unchanged: members[number].output = nil
        case .outdated: endReaders(of: number, .outdated)
        case .lost, .deferred: endReaders(of: number, .lost)
        case .failed(let error), .blocked(let error):
            members[number].failure = error
            members[number].staleIndex = member.refresher.progress.position.baseIndex
            if member.output != nil { endReaders(of: number, .blocked(error)) }
        }
        if members[number].output == nil { members[number].reservation = nil }
    }

    /// Ends the views that read one at any depth, also through a view that had nothing to do.
    private mutating func endReaders(of number: Int, _ outcome: RefreshOutcome) {
        guard members[number].hasReaders else { return }
        var reached: Set<Int> = [number]
        for reader in number + 1..<members.count
        where members[reader].sources.contains(where: reached.contains) {
            reached.insert(reader)
            end(reader, outcome)
        }
    }

    // MARK: Committing

    /// Whether only slow views are still running.
    private var isCommitDue: Bool {
        runsOnlySlowViews(comparedTo: evaluated.compactMap { members[$0].duration }.max() ?? .zero)
    }

    /// Whether an evaluated view needs no commit.
    private func isUnchanged(_ number: Int) -> Bool {
        let member = members[number]
        guard member.isIdle, case .evaluated(let commit, let position) = member.phase,
            position.buildCount == member.refresher.progress.position.buildCount,
            member.output?.hasChanges != true
        else { return false }
        let written = commit.emptiedTables + commit.writes.map(\.table) + commit.drafts.map(\.name)
        return written.isEmpty
            || !written.contains(member.plan.view.table)
                && position.examinedRowCount < Self.discardedRowCountMax
    }

    private mutating func commit(_ numbers: [Int]) async {
        if plan.isProbe || numbers.allSatisfy(isUnchanged) {
            for number in numbers {
                let outcome: RefreshOutcome = isUnchanged(number) ? .unchanged : .outdated
                end(number, members[number].refresher.isSuperseded ? .lost : outcome)
            }
            return
        }
        guard plan.isRequested || plan.claims || !numbers.contains(where: isNewlyClaimed) else {
            for number in numbers { end(number, .lost) }
            return
        }
        let owner =
            plan.takesOver
            ? nil : members.lazy.map(\.refresher.progress.position.node).first { $0 != 0 }
        let parts = numbers.compactMap { part(of: $0, owner: owner ?? node.id) }
        guard !parts.isEmpty else { return }
        precondition(parts.count == numbers.count, "only evaluated views commit")
        do {
            let commit = await shards.holder.parker.parkingWrites(of: Commit(sharedBy: parts))
            let send = { [transactions] in
                _ = try await transactions.commit(commit, reservation: nil)
            }
            try await commit.drafts.isEmpty ? send() : evaluator.blocking(send)
            // A follower learns of its own commit only later.
            try await node.barrier.linearize()
        } catch { return await recover(numbers, from: EngineError(answering: error)) }
        for number in numbers { members[number].refresher.noteCommit() }
        for number in numbers { end(number, .done) }
        for (number, part) in zip(numbers, parts) where members[number].hasReaders {
            // The entry is unknown if another node has already advanced the view again.
            if let stored = catalog.positions[part.positions[0].name],
                stored.value == part.positions[0].value
            {
                members[number].entry = stored.index
            } else {
                endReaders(of: number, .lost)
            }
        }
    }

    /// Whether another node has claimed a view during the round, and little work is lost by leaving it to that node.
    private func isNewlyClaimed(_ number: Int) -> Bool {
        let member = members[number]
        guard member.duration ?? .zero < Self.patience,
            let claimant = catalog.progress(of: member.plan.view)?.claimant
        else { return false }
        return claimant != node.id && claimant != member.refresher.progress.claimant
    }

    /// A view's writes with its position; nil if it has left.
    private func part(of number: Int, owner: RaftNodeID) -> Commit? {
        let member = members[number]
        guard case .evaluated(var commit, var position) = member.phase else { return nil }
        var indexes: [String: RaftIndex] = [:]
        for source in member.sources where members[source].output != nil {
            precondition(
                members[source].entry != nil || evaluated.contains(source),
                "a view commits with its sources, or after them")
            indexes[members[source].plan.view.table] = members[source].entry ?? 0
        }
        position.sourceIndexes = indexes.isEmpty ? nil : indexes
        // An upstream view keeps its position while its rows remain right, so that position can precede this view's.
        position.upstreamIndex = member.staleIndex.map {
            $0 == 0 ? 0 : max($0, member.refresher.progress.position.baseIndex)
        }
        position.elapsedMicroseconds = member.duration.map { Int64($0 / .microseconds(1)) }
        if plan.takesOver || position.node == 0 { position.node = owner }
        commit.positions = [member.refresher.progress.advancing(to: position)]
        return commit
    }

    private mutating func recover(_ numbers: [Int], from error: EngineError) async {
        guard numbers.count > 1 else {
            return end(
                numbers[0], await reporter.outcome(of: members[numbers[0]].refresher, after: error))
        }
        try? await node.barrier.linearize()
        if numbers.contains(where: { members[$0].refresher.isSuperseded }) {
            for number in numbers { end(number, .lost) }
        } else if error.passesByItself, error.reason != .shardUnavailable {
            for number in numbers { end(number, .failed(error)) }
        } else {
            // The commit exceeds a limit, or one of its views can't be written.
            for half in [numbers[..<(numbers.count / 2)], numbers[(numbers.count / 2)...]] {
                await commit(half.filter(evaluated.contains))
            }
        }
    }
}
