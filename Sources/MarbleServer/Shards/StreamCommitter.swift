internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore

/// Runs the `LinkedWriteQueue` of one stream: sends what it decides, retries what had no effect, and gives up after a while.
final class StreamCommitter: @unchecked Sendable {
    // Sendable because results travel back to the loop; the state is only touched there.

    /// Is called on the loop with the next writes' receipts, and with the error of the write after them, which is the last.
    typealias Report = ([WriteReceipt], FlightError?) -> Void

    private let raft: RaftServer
    private let router: ShardRouter
    private let eventLoop: any EventLoop
    /// Divides a write among the shards that its table has now.
    private let redivide: (LinkedWriteQueue.Write) throws -> LinkedWriteQueue.Write
    private var report: Report?
    private var queue = LinkedWriteQueue()
    /// Since when parking, or committing, has only failed.
    private var parkingFailsSince: NIODeadline?
    private var commitsFailSince: NIODeadline?
    /// Why the writes after the outstanding commit request will not be committed.
    private var abandonment: FlightError?
    private var isPausing = false
    private var isRedividing = false
    private var holdTimer: Scheduled<Void>?
    private var parkCalls: [ShardRouter.ParkCall] = []
    private var answeredCount = 0
    private var knownLayout: ShardLayout?

    private static let retryPause = TimeAmount.milliseconds(10)

    init(
        raft: RaftServer, router: ShardRouter, eventLoop: any EventLoop,
        redivide: @escaping (LinkedWriteQueue.Write) throws -> LinkedWriteQueue.Write,
        report: @escaping Report
    ) {
        self.redivide = redivide
        self.raft = raft
        self.router = router
        self.eventLoop = eventLoop
        self.report = report
    }

    /// The writes that haven't been answered.
    var count: Int { queue.count }
    var byteCount: Int { queue.byteCount }

    private var electionTimeout: Duration { router.router.configuration.electionTimeout }

    func append(_ writes: [LinkedWriteQueue.Write]) {
        for write in writes { queue.append(write) }
        send()
    }

    /// Sends and reports nothing more.
    func stop() {
        report = nil
        holdTimer?.cancel()
    }

    private func send() {
        guard report != nil, abandonment == nil, !isPausing, !isRedividing, queue.count > 0 else {
            return
        }
        guard let shards = raft.shards,
            shards.count >= router.database.shardLayout?.shardCount ?? 1, let term = shards.rootTerm
        else {
            return retry(
                since: &parkingFailsSince, RaftError(.unavailable, "this node knows no leader"))
        }
        let parcels = queue.takeParcels(rootTerm: term)
        if !parcels.isEmpty {
            parkCalls += router.park(parcels, in: shards) { parcels, results in
                self.onLoop { self.parked(parcels, results, shardCount: shards.count) }
            }
        }
        let commits = queue.takeCommits()
        if !commits.isEmpty {
            router.commit(commits, to: raft) { results in self.onLoop { self.committed(results) } }
        }
        scheduleHold()
    }

    /// Always in a later task, because Raft reports results from within its driver.
    private func onLoop(_ body: @escaping @Sendable () -> Void) { eventLoop.execute(body) }

    private func parked(
        _ parcels: [LinkedWriteQueue.Parcel], _ results: ProposalResults.Results, shardCount: Int
    ) {
        var failure: RaftError?
        var failed: ShardSet = []
        for (parcel, result) in zip(parcels, results) {
            let shard = parcel.shard % shardCount
            switch result {
            case .success(let entry):
                queue.parked(
                    parcel, at: RaftLink(shard: shard, index: entry.index, term: entry.term))
                parkingFailsSince = nil
            case .failure(let error) where error.isForLackOfSpace || error.code == .tooLarge:
                queue.parkingFailed(parcel)
                abandon(FlightError(error))
            case .failure(let error):
                queue.parkingFailed(parcel)
                failed[shard] = true
                failure = RaftError(
                    .unavailable, "shard \(shard) has no working leader", cause: error)
            }
        }
        if let failure { retry(since: &parkingFailsSince, failure, in: failed) } else { send() }
    }

    private func committed(_ results: ProposalResults.Results) {
        var receipts: [WriteReceipt] = []
        var refusal: RaftError?
        do {
            for result in results {
                switch try WriteOutcome(decoding: result.get().outcome) {
                case .done(let receipt): receipts.append(receipt)
                case .failed(let error): throw error
                }
            }
        } catch let error as RaftError
            where [.notLeader, .superseded, .unavailable, .stopped].contains(error.code)
        {
            refusal = error
        } catch {
            abandonment = FlightError(answering: error)
        }
        queue.commitEnded(appliedCount: receipts.count, parksAgain: refusal?.code == .superseded)
        answeredCount += receipts.count
        if !receipts.isEmpty { commitsFailSince = nil }
        if refusal?.code == .superseded, raft.shards?.pool?.placements != nil { followSplit() }
        if let refusal {
            retry(
                since: &commitsFailSince,
                RaftError(.unavailable, "the leader didn't accept the write", cause: refusal))
        }
        send()
        finishReport(receipts)
    }

    /// The shards may have been split. This node knows once it has applied what the leader has.
    private func followSplit() {
        isRedividing = true
        Task {
            _ = try? await raft.readIndex()
            onLoop {
                self.isRedividing = false
                // Waiting for the split isn't the leader's failure.
                if self.router.database.shardLayout != self.knownLayout {
                    self.commitsFailSince = nil
                }
                self.knownLayout = self.router.database.shardLayout
                do { try self.queue.rewrite(self.redivide) } catch {
                    return self.abandon(FlightError(answering: error))
                }
                self.send()
            }
        }
    }

    private func finishReport(_ receipts: [WriteReceipt]) {
        let (report, error) = (report, queue.isCommitting ? nil : abandonment)
        if error != nil { stop() }
        if error != nil || !receipts.isEmpty { report?(receipts, error) }
    }

    private func abandon(_ error: FlightError) {
        abandonment = abandonment ?? error
        finishReport([])
    }

    /// Sends again after a pause, unless the attempts have failed for longer than two elections take.
    private func retry(since: inout NIODeadline?, _ failure: RaftError, in shards: ShardSet = []) {
        let start = since ?? .now()
        since = start
        guard .now() < start + TimeAmount(max(electionTimeout * 4, .seconds(3))) else {
            let isPlaced = !shards.isEmpty && raft.shards?.pool?.placements != nil
            abandonment =
                abandonment ?? (isPlaced ? router.router.directory.unavailable(shards) : nil)
                ?? FlightError(
                    .unavailable,
                    "\(failure.message), so the batch was not written; a majority of the nodes must run and reach each other; check them with marble status, and try again",
                    reason: .noLeader, cause: failure)
            eventLoop.execute { self.finishReport([]) }
            return
        }
        guard !isPausing else { return }
        isPausing = true
        eventLoop.scheduleTask(in: Self.retryPause) {
            self.isPausing = false
            self.send()
        }
    }

    /// While a write takes long, keeps its parked pieces from being released, and stops waiting for former leaders.
    private func scheduleHold() {
        guard holdTimer == nil, report != nil, queue.count > 0 else { return }
        let appendedCount = answeredCount + queue.count
        holdTimer = eventLoop.scheduleTask(in: TimeAmount(electionTimeout / 2)) {
            self.holdTimer = nil
            self.parkCalls.removeAll(where: \.hasEnded)
            if let leaders = self.raft.shards?.targets {
                for call in self.parkCalls { call.cancelIfOutdated(leaders: leaders) }
            }
            if self.answeredCount < appendedCount {
                self.router.hold(self.queue.earliestLinks, in: self.raft)
            }
            self.scheduleHold()
        }
    }
}
