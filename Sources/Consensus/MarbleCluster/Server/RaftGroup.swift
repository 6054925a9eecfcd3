internal import Foundation
internal import Logging
internal import MarbleEnvironment
internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The shell of one group's driver: it lives on one event loop, where it feeds the driver with what
/// peers, users, the clock, the disk and the state machine say, and carries out what follows.
final class RaftGroup: @unchecked Sendable {
    // Sendable because references travel between threads; everything mutable is touched on the
    // loop only, except `published`, which has a lock.

    /// What other threads may read without a hop to the event loop.
    struct Published: Sendable {
        var role = RaftRole.follower
        var term: RaftTerm = 0
        var leaderID: RaftNodeID?
        var appliedIndex: RaftIndex = 0
        var commitIndex: RaftIndex = 0
        /// Until when this node may answer reads without asking the others.
        var leaseEnd: RaftInstant?
        var failure: RaftError?
        var reads = ReadProgress()
        /// The bytes that have come of a snapshot that is being fetched from a peer.
        var fetchedByteCount: Int?
        /// Why the leader's snapshot wasn't installed at the last attempt.
        var installFailure: String?
        var awaitsBackfill: Bool = false
        /// The log's disk is full, or nearly.
        var isSpaceLow = false
        /// Why the next entries can't be read from the log to be applied.
        var readFailure: RaftError?
        /// Of the root: what the node's `StallDetector` has found.
        var stall: NodeCondition.Stall?
        var diskWait: Duration = .zero
        var isStopped = false
    }

    let groupID: RaftGroupID
    let eventLoop: any EventLoop
    let logger: Logger
    let logLogger: Logger
    let metrics: RaftMetrics
    /// Nil while this node takes no part in the shard.
    private(set) var groupMetrics: RaftGroupMetrics?
    let log: LogQueue
    var logWriter: LogWriter { log.writer }
    let snapshots: SnapshotStore
    let stateMachine: any RaftStateMachine
    /// A shard shares the root's log, and leaves it to the root to report on that and to count the node's work.
    let isShard: Bool
    /// Of the root: whether this node keeps no state.
    var isWitness: Bool { stateMachine is WitnessStateMachine }
    let published = NIOLockedValueBox(Published())
    weak let link: (any RaftGroupLink)?
    let workers: GroupWorkers
    private var snapshotWorker: SerialWorker<@Sendable () -> Void> { workers.snapshot }
    /// Reads and receives files for and from peers, apart from `snapshotWorker`, on which writing one takes long.
    let transferThread: BlockingThread

    private(set) var driver: RaftDriver!
    let promptStateMachine: (any RaftPromptStateMachine)?
    let fileStateMachine: (any RaftFileStateMachine)?
    let shardedStateMachine: (any RaftShardedStateMachine)?
    private let durableStateMachine: (any RaftDurableStateMachine)?
    private let forwardingStateMachine: (any ForwardingStateMachine)?
    /// Is told that an entry has read a damaged file, and returns whether it ends the node itself. Set before the start.
    var repairDamage: @Sendable (RaftError) -> Bool = { _ in false }
    /// Jobs that the apply thread has in hand.
    var applyJobCount = 0
    static let promptEntryCountMax: Int = 128
    /// The outcomes of entries that were applied on the loop, until the driver has returned and can take them.
    var promptOutcomes: [ByteBuffer]?
    /// Whether the current flush is a task of its own, so that no caller is in the middle of something.
    private(set) var isInTurn = false
    let proposals = ProposalQueue()
    /// Kept to reuse its memory.
    private var takenProposals: [ProposalQueue.Proposal] = []
    /// Until when queued proposals wait for others.
    private var proposalDeadline: RaftInstant?
    private static let maintenanceInterval = TimeAmount.seconds(1)
    private var isFlushScheduled = false
    /// Proposals that have come since the last flush.
    private var gatheredProposalCount = 0
    /// With so many, the disk and the peers get to work while the loop takes in those that come behind them.
    private static let earlyFlushCount = 32
    private var publishedCommitIndex: RaftIndex = 0
    private var publishedReads = ReadProgress()
    private var publishedBackfill: Bool = false
    private var publishedLeaseEnd: RaftInstant?
    private var readCheck: ReadCheck?
    private var maintenance: RepeatedTask?
    var isMaintaining = false
    private var timer: DeadlineTimer?
    /// How often in a row a snapshot wasn't installed.
    private var installFailureCount = 0
    var isStopped = false
    /// The members that were last logged, and whether they were settled.
    var loggedMembers: (members: [RaftMembers.Member], isSettled: Bool)?

    enum ApplyJob: Sendable {
        case apply([RaftEntry], RaftGroup)
        /// With the members by then, and the indices of the snapshots that members are fetching.
        case capture(SnapshotStore.Name, RaftMembers?, keeping: [RaftIndex], RaftGroup)
        case restore(SnapshotStore.Name, RaftGroup)
        case maintain(RaftGroup)
    }

    init(
        groupID: RaftGroupID, eventLoop: any EventLoop, log: LogQueue,
        snapshots: SnapshotStore, stateMachine: any RaftStateMachine, link: any RaftGroupLink,
        workers: GroupWorkers, transferThread: BlockingThread, metrics: RaftMetrics, logger: Logger,
        logLogger: Logger
    ) {
        self.groupID = groupID
        self.eventLoop = eventLoop
        self.log = log
        self.workers = workers
        isShard = ShardPool.shard(ofGroup: groupID) != nil
        self.snapshots = snapshots
        self.stateMachine = stateMachine
        promptStateMachine = stateMachine as? any RaftPromptStateMachine
        fileStateMachine = stateMachine as? any RaftFileStateMachine
        shardedStateMachine = stateMachine as? any RaftShardedStateMachine
        durableStateMachine = stateMachine as? any RaftDurableStateMachine
        forwardingStateMachine = stateMachine as? any ForwardingStateMachine
        self.transferThread = transferThread
        self.link = link
        self.metrics = metrics
        groupMetrics = metrics.group(groupID)
        self.logger = logger
        self.logLogger = logLogger
    }

    /// How long a change of the members may take.
    var changeTimeout: Duration { driver.configuration.core.electionTimeout * 4 }

    static func now() -> RaftInstant {
        RaftInstant(nanoseconds: NIODeadline.now().uptimeNanoseconds)
    }

    /// Starts the driver with what the disk holds. On the loop.
    func start(_ configuration: RaftDriver.Configuration, recovered: RaftDriver.Recovered) {
        eventLoop.preconditionInEventLoop()
        var configuration = configuration
        // All shards share the control lane.
        if isShard { configuration.core.controlByteCountMax /= 8 }
        driver = RaftDriver(
            configuration: configuration, recovered: recovered, ports: self, now: Self.now())
        timer = DeadlineTimer(eventLoop: eventLoop) { self.timerFired() }
        loggedMembers = (driver.members.members, recovered.members.isEmpty)
        published.withLockedValue {
            $0.term = recovered.hardState.term
            $0.appliedIndex = recovered.appliedIndex
        }
        groupMetrics?.roleChanged(.follower, term: recovered.hardState.term, hasLeader: false)
        groupMetrics?.applied(recovered.appliedIndex)
        if fileStateMachine != nil || durableStateMachine != nil {
            maintenance = eventLoop.scheduleRepeatedTask(
                initialDelay: Self.maintenanceInterval, delay: Self.maintenanceInterval
            ) { _ in self.maintain() }
        }
        flush()
    }

    /// Checks regularly from now on whether linearizable reads work. On the loop.
    func startReadCheck(_ config: RaftClusterConfig) {
        readCheck = ReadCheck(config: config)
        readCheck?.start(self)
    }

    /// Ends all that waits, and the threads once they have done what was handed to them. On the loop.
    func stop() {
        guard !isStopped else { return }
        isStopped = true
        published.withLockedValue { $0.isStopped = true }
        timer.take()?.stop()
        maintenance?.cancel()
        readCheck?.stop()
        driver?.stop()
        takeProposals(now: Self.now())
        // A snapshot that is being made may wait for a file, on a full disk for ever.
        fileStateMachine?.close()
        guard !isShard else { return }
        workers.stop()
        transferThread.stop()
    }

    /// Blocks until the root's threads have ended.
    func join() {
        workers.join()
        transferThread.join()
    }

    /// Starts or stops the shard's timer and gauges, if this node has joined or left it. On the loop.
    func followDormancy() {
        guard driver.isDormant == (groupMetrics != nil) else { return }
        groupMetrics.take()?.destroy()
        if !driver.isDormant {
            groupMetrics = metrics.group(groupID)
            groupMetrics?.roleChanged(
                driver.core.role, term: driver.core.term, hasLeader: driver.core.leader != nil)
            groupMetrics?.committed(driver.core.commitIndex)
            groupMetrics?.applied(driver.appliedIndex)
        }
        flush()
    }

    /// For events that are routine in a shard.
    var eventLevel: Logger.Level { isShard ? .debug : .info }

    // MARK: Inputs

    /// Runs an input on the loop, then flushes once for all inputs of the loop's turn.
    func input(_ body: @escaping @Sendable (RaftDriver) -> Void) {
        if eventLoop.inEventLoop {
            inputOnLoop(body)
        } else {
            eventLoop.execute { self.inputOnLoop(body) }
        }
    }

    private func inputOnLoop(_ body: (RaftDriver) -> Void) {
        guard let driver, !isStopped else { return }
        body(driver)
        scheduleFlush()
    }

    func receive(_ batch: RaftBatch) {
        eventLoop.preconditionInEventLoop()
        guard let driver, !isStopped else { return }
        driver.receive(batch, now: Self.now())
        scheduleFlush()
    }

    /// Proposes commands in the order of the calls, from any thread. The owner is never called from within the call.
    func enqueue(_ proposal: ProposalQueue.Proposal) {
        guard proposals.append(proposal) else { return }
        eventLoop.execute {
            if self.takeProposals(now: Self.now()) { return self.takeTurn() }
            if let deadline = self.proposalDeadline { self.timer?.wake(by: deadline) }
        }
    }

    /// Passes the queued proposals to the driver, unless they should wait for others. Returns whether there were any.
    @discardableResult
    private func takeProposals(now: RaftInstant) -> Bool {
        var taken: [ProposalQueue.Proposal] = exchange(&takenProposals, with: [])
        proposalDeadline = proposals.take(
            into: &taken, isRoundOpen: !isStopped && driver?.isRoundOpen == true, now: now)
        for proposal in taken { propose(proposal, now: now) }
        defer {
            taken.removeAll(keepingCapacity: true)
            takenProposals = taken
        }
        return !taken.isEmpty
    }

    /// Proposes commands without delay.
    func propose(
        _ payloads: [ByteBuffer], owner: any RaftProposalOwner, firstToken: UInt64,
        in sequence: RaftProposalSequence? = nil, haveLinks: Bool = false
    ) {
        guard eventLoop.inEventLoop else {
            return eventLoop.execute {
                self.propose(
                    payloads, owner: owner, firstToken: firstToken, in: sequence,
                    haveLinks: haveLinks)
            }
        }
        propose(
            ProposalQueue.Proposal(
                payloads: payloads, owner: owner, firstToken: firstToken, sequence: sequence,
                haveLinks: haveLinks), now: Self.now())
        gatheredProposalCount += payloads.count
        if gatheredProposalCount >= Self.earlyFlushCount, logWriter.isIdle {
            flush()
        } else {
            scheduleFlush()
        }
    }

    private func propose(_ proposal: ProposalQueue.Proposal, now: RaftInstant) {
        if !isShard { metrics.proposals.increment(by: proposal.payloads.count) }
        guard let driver, !isStopped else {
            let tokens = (0..<UInt64(proposal.payloads.count)).map { proposal.firstToken + $0 }
            return proposal.owner.proposalsFailed(tokens, Self.notRunning)
        }
        driver.propose(
            proposal.payloads, owner: proposal.owner, firstToken: proposal.firstToken,
            in: proposal.sequence, haveLinks: proposal.haveLinks, now: now)
    }

    func readIndex(_ completion: @escaping @Sendable (Result<RaftIndex, RaftError>) -> Void) {
        guard eventLoop.inEventLoop else {
            return eventLoop.execute { self.readIndex(completion) }
        }
        guard let driver, !isStopped else { return completion(.failure(Self.notRunning)) }
        driver.readIndex(now: Self.now()) { [published] result in
            // The reader may compare an index with the published one before the driver returns.
            if case .success(let index) = result {
                published.withLockedValue { $0.appliedIndex = max($0.appliedIndex, index) }
            }
            completion(result)
        }
        scheduleFlush()
    }

    static let notRunning = RaftError(
        .stopped, "this node is starting or stopping; try again in a moment, or at another node")

    // MARK: Flush

    private func scheduleFlush() {
        guard !isFlushScheduled else { return }
        isFlushScheduled = true
        eventLoop.execute {
            self.isFlushScheduled = false
            self.takeTurn()
        }
    }

    /// Flushes from a task of the loop. Unlike `flush`, it may call the owners of proposals.
    func takeTurn() {
        guard let driver, !isStopped else { return }
        if let deadline = proposalDeadline, case let now = Self.now(),
            !driver.isRoundOpen || deadline <= now
        {
            takeProposals(now: now)
        }
        isInTurn = true
        flush()
        isInTurn = false
        if let outcomes = promptOutcomes.take() { didApply(outcomes) }
    }

    func flush() {
        guard let driver, !isStopped else { return }
        gatheredProposalCount = 0
        // Others may hear of this by what the flush sends: nobody may read less here then.
        publishCommit(driver.core.commitIndex)
        publishBackfill(driver.awaitsBackfill)
        publishLease(driver.core.leaseEnd)
        driver.flush(now: Self.now())
        publishCommit(driver.core.commitIndex)
        publishBackfill(driver.awaitsBackfill)
        publishLease(driver.core.leaseEnd)
        publishReads(driver.readProgress)
        // `RaftShards` ticks the leaders of shards together, so that their heartbeats share a packet.
        if !isShard || driver.core.role != .leader { timer?.wake(by: nextDeadline) }
        if let index = driver.core.contradictedIndex {
            link?.diverged(at: index, from: driver.core)
        }
        if isShard { link?.flushed(self) }
    }

    private func publishApplied(_ index: RaftIndex) {
        published.withLockedValue { $0.appliedIndex = index }
        groupMetrics?.applied(index)
    }

    private func publishCommit(_ index: RaftIndex) {
        guard index != publishedCommitIndex else { return }
        publishedCommitIndex = index
        published.withLockedValue { $0.commitIndex = index }
        groupMetrics?.committed(index)
    }

    private func publishBackfill(_ isAwaited: Bool) {
        guard isAwaited != publishedBackfill else { return }
        publishedBackfill = isAwaited
        published.withLockedValue { $0.awaitsBackfill = isAwaited }
    }

    private func publishLease(_ end: RaftInstant?) {
        guard end != publishedLeaseEnd else { return }
        publishedLeaseEnd = end
        published.withLockedValue { $0.leaseEnd = end }
    }

    /// The last applied entry, if a linearizable read may begin with it: this node leads, as its lease says, and has applied
    /// all that it knows to be committed. From any thread.
    var leasedReadIndex: RaftIndex? {
        let now = Self.now()
        return published.withLockedValue { published in
            guard let end = published.leaseEnd, now < end, published.failure == nil,
                published.appliedIndex >= published.commitIndex
            else { return nil }
            return published.appliedIndex
        }
    }

    private func publishReads(_ progress: ReadProgress) {
        guard progress != publishedReads else { return }
        publishedReads = progress
        published.withLockedValue { $0.reads = progress }
    }

    private var nextDeadline: RaftInstant {
        let deadline: RaftInstant = driver.nextDeadline
        return min(deadline, proposalDeadline ?? deadline)
    }

    private func timerFired() {
        guard let driver, !isStopped else { return }
        let (now, deadline) = (Self.now(), nextDeadline)
        guard deadline <= now else {
            if !isShard || driver.core.role != .leader { timer?.wake(by: deadline) }
            return
        }
        if driver.nextDeadline <= now { driver.tick(now: now) }
        takeTurn()
    }

    /// Lets the driver do what is due.
    func tick() {
        guard let driver, !isStopped else { return }
        let now = Self.now()
        if driver.nextDeadline <= now { driver.tick(now: now) }
        flush()
    }

    // MARK: Apply thread

    static func run(_ job: ApplyJob) {
        switch job {
        case .apply(let entries, let group):
            let outcomes = group.stateMachine.apply(entries)
            guard !group.hasFailed() else { return }
            if !group.isShard { group.metrics.entriesApplied.increment(by: entries.count) }
            group.eventLoop.execute {
                group.applyJobCount -= 1
                group.didApply(outcomes)
            }
            group.reportDurableIndex()
        case .capture(let name, let members, let offered, let group):
            defer { group.eventLoop.execute { group.applyJobCount -= 1 } }
            do {
                let capture = StoppableCapture(
                    capture: try group.stateMachine.snapshot(), group: group)
                group.snapshotWorker.submit {
                    let result = Result {
                        let byteCount = try group.snapshots.write(
                            name, capture, members: members, keeping: offered,
                            pause: Self.halfTime())
                        try group.tellKept()
                        return byteCount
                    }
                    group.eventLoop.execute { group.didMakeSnapshot(name, result) }
                }
            } catch {
                group.eventLoop.execute { group.didMakeSnapshot(name, .failure(error)) }
            }
        case .restore(let name, let group):
            let result = Result {
                let source = try group.snapshots.source(name)
                let members = source.members
                try group.stateMachine.restore(from: source, index: name.index)
                try group.tellKept()
                return members
            }
            group.eventLoop.execute {
                group.applyJobCount -= 1
                group.didRestore(name, result)
            }
        case .maintain(let group):
            let wantsSnapshot = group.fileStateMachine?.maintain() ?? false
            guard !group.hasFailed() else { return }
            let isWritingFiles = group.fileStateMachine?.isWritingFiles ?? false
            group.reportDurableIndex()
            group.eventLoop.execute {
                group.applyJobCount -= 1
                group.isMaintaining = false
                group.input { driver in
                    if wantsSnapshot { driver.requestSnapshot(now: Self.now()) }
                    driver.maintain(now: Self.now())
                    if driver.isReleasingLog { group.logWriter.submit(.freeSegments) }
                    driver.recoverSpace(isWritingFiles: isWritingFiles, now: Self.now())
                }
            }
        }
    }

    /// A whole state may take minutes to write, for which a node that stops doesn't wait.
    private struct StoppableCapture: RaftSnapshotCapture {
        let capture: any RaftSnapshotCapture
        let group: RaftGroup

        func write(to sink: (ByteBuffer) throws -> Void) throws {
            let isWhole = group.fileStateMachine == nil
            try capture.write { chunk in
                if isWhole, group.published.withLockedValue({ $0.isStopped }) { throw notRunning }
                try sink(chunk)
            }
        }
    }

    /// On the apply thread.
    private func reportDurableIndex() {
        guard let index = durableStateMachine?.durableIndex else { return }
        input { $0.stateIsDurable(through: index, now: Self.now()) }
    }

    private func tellKept() throws(RaftError) {
        fileStateMachine?.snapshotsKept(try snapshots.indices())
    }

    /// Whether the state isn't known any more. Then the node ends, and nobody hears of the outcomes.
    func hasFailed() -> Bool {
        if let failure = forwardingStateMachine?.failure {
            logFailed(failure)
            return true
        }
        guard let failure = fileStateMachine?.failure else { return false }
        let error: RaftError =
            failure as? RaftError
            ?? RaftError(.storage, "\(failure); a write needed that data, so restart this node")
        guard published.withLockedValue({ exchange(&$0.failure, with: error) }) == nil else {
            return true
        }
        let repairable = fileStateMachine as? any RaftRepairableStateMachine
        if repairable?.hasFailedOfDamage != true || !repairDamage(error) { logFailed(error) }
        return true
    }

    /// Leaves the disk to the log for half of the time: pauses as long as the step before took, but at most
    /// a second.
    private static func halfTime() -> () -> Void {
        var began = NIODeadline.now()
        return {
            let step = NIODeadline.now() - began
            Thread.sleep(forTimeInterval: min(Double(step.nanoseconds) / 1e9, 1))
            began = .now()
        }
    }

    func didApply(_ outcomes: [ByteBuffer]) {
        guard let driver, !isStopped else { return }
        driver.applied(outcomes: outcomes, now: Self.now())
        publishApplied(driver.appliedIndex)
        flush()
    }

    private func didMakeSnapshot(_ name: SnapshotStore.Name, _ result: Result<UInt64, any Error>) {
        guard let driver, !isStopped else { return }
        switch result {
        case .success(let byteCount):
            if !isShard { metrics.snapshotsMade.increment() }
            logger.log(
                level: eventLevel,
                "snapshot created", metadata: ["index": "\(name.index)", "bytes": "\(byteCount)"])
            driver.snapshotMade(index: name.index, byteCount: byteCount, now: Self.now())
            if fileStateMachine != nil { removeOldSnapshots(name) }
        case .failure(let error):
            logger.error(
                "snapshot failed; the log keeps growing until one succeeds",
                metadata: ["index": "\(name.index)", "error": "\(error)"])
            driver.snapshotFailed(cause: error, now: Self.now())
        }
        flush()
    }

    func makeCheckpoint(_ checkpoint: RaftCheckpoint) {
        snapshotWorker.submit {
            do {
                try self.snapshots.write(checkpoint)
                self.input { driver in
                    driver.checkpointMade(index: checkpoint.name.index, now: Self.now())
                    self.removeOldSnapshots(checkpoint.name)
                }
            } catch {
                self.eventLoop.execute { self.didMakeSnapshot(checkpoint.name, .failure(error)) }
            }
        }
    }

    /// What only an older snapshot names may go, once the driver offers the newest one.
    private func removeOldSnapshots(_ newest: SnapshotStore.Name) {
        let offered = driver.offeredIndices
        snapshotWorker.submit {
            // What stays is removed with the next one.
            try? self.snapshots.removeOlder(than: newest, keeping: offered, keepsPrevious: false)
            try? self.tellKept()
        }
    }

    /// Has a snapshot made anew if the disk has damaged it. From any thread.
    func checkSnapshot(_ name: SnapshotStore.Name) {
        snapshotWorker.submit { [self] in
            guard let damage = snapshots.damage(in: name) else { return }
            logger.error(
                "a snapshot is damaged; creating a new one",
                metadata: ["error": "\(damage.message)"])
            input { $0.snapshotDamaged(index: name.index, now: Self.now()) }
        }
    }

    /// A part of a peer's snapshot has come. From any thread.
    func fetched(byteCount: Int) {
        published.withLockedValue { $0.fetchedByteCount = ($0.fetchedByteCount ?? 0) + byteCount }
    }

    func didRestore(_ name: SnapshotStore.Name, _ result: Result<RaftMembers?, any Error>) {
        published.withLockedValue { ($0.fetchedByteCount, $0.installFailure) = (nil, nil) }
        guard let driver, !isStopped else { return }
        switch result {
        case .success(let members):
            installFailureCount = 0
            if !isShard { metrics.snapshotsInstalled.increment() }
            logger.log(
                level: eventLevel, "snapshot installed", metadata: ["index": "\(name.index)"])
            driver.snapshotInstalled(
                index: name.index, term: name.term, members: members, now: Self.now())
            publishApplied(driver.appliedIndex)
        case .failure(let error):
            logger.error(
                "the leader's snapshot can't be installed",
                metadata: ["index": "\(name.index)", "error": "\(error)"])
            published.withLockedValue { $0.installFailure = "\(error)" }
            installFailureCount += 1
            driver.noteInstallError(error, index: name.index)
            // The leader offers it again as soon as it hears of this.
            eventLoop.scheduleTask(in: .nanoseconds(installPause.wholeNanoseconds)) {
                self.input { $0.snapshotInstallFailed(now: Self.now()) }
            }
        }
        flush()
    }

    /// A broken transfer goes on at once; what fails again and again is tried every four election timeouts in the end.
    private var installPause: Duration {
        guard installFailureCount > 2 else { return .zero }
        return driver.configuration.core.electionTimeout / 4
            * (1 << min(installFailureCount - 3, 4))
    }
}

/// How a group reaches its peers and its server. All but `fetchSnapshot` are called on the group's loop.
protocol RaftGroupLink: AnyObject, Sendable {
    /// Whether the group has other members. From any thread.
    var hasPeers: Bool { get }
    func send(_ batch: RaftBatch, group: RaftGroupID, to peer: RaftNodeID) -> Bool
    /// Pulls a peer's snapshot into the group's store and checks it.
    func fetchSnapshot(_ name: SnapshotStore.Name, group: RaftGroup, from peer: RaftNodeID)
        async throws
    /// The leader has another entry at `index` than the one that is committed here.
    func diverged(at index: RaftIndex, from core: RaftCore)
    /// A shard has carried out its outputs, and may have entries that the root waits for.
    func flushed(_ group: RaftGroup)
    func groupFailed(_ error: RaftError)
    func membersChanged(_ members: RaftMembers, isSettled: Bool)
}
