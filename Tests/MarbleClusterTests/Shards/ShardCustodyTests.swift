import MarbleRaft
import NIOCore
import Testing

@testable import MarbleReplication

/// Node 1 follows the root, and is a replica of the only shard, whose log gets no entries.
@Suite struct ShardCustodyTests {
    private let root: DriverFixture
    private let coordinator: ShardCoordinator
    private let shard = DriverFixture()
    private let link = RaftLink(shard: 0, index: 1, term: 1)

    private static func members(replicas: [RaftNodeID] = [1, 2, 3]) -> RaftMembers {
        var members = RaftMembers(RaftMembership(voters: [1, 2, 3], learners: [4]))
        members.shardPool = ShardPool(
            [ShardPlacement(replicas: replicas, leader: 2)], root: members.membership)
        return members
    }

    init() { self.init(Self.members()) }

    private init(_ members: RaftMembers) {
        root = DriverFixture { $0.members = members }
        root.ports.skippedShards = []
        coordinator = ShardCoordinator(root: root.driver, shards: [shard.driver], now: root.now)
    }

    /// - Parameter later: the entries that follow the record in the root's log.
    private func commitRecord(_ piece: RaftLink? = nil, followedBy later: [RaftEntry] = []) {
        var entry = RaftEntry(
            index: 1, term: 1, kind: .command,
            payload: RaftLinks(rootTerm: 1, links: [piece ?? link]).appended(
                to: ByteBuffer(string: "record")))
        entry.hasLinks = true
        root.hear(
            .appendRequest(
                RaftAppend(
                    previousIndex: 0, previousTerm: 0,
                    termRuns: [RaftTermRun(firstIndex: 1, term: 1)],
                    lastIndex: RaftIndex(1 + later.count), commitIndex: 1)),
            entries: [entry] + later)
        root.persist()
    }

    private func piece(of shard: Int) -> RaftLink { RaftLink(shard: shard, index: 1, term: 1) }

    private func wait(seconds: Int) {
        for _ in 0...seconds {
            coordinator.tick(now: root.now)
            root.flush()
            root.now = root.now.advanced(by: .seconds(1))
        }
    }

    private func secure(through index: RaftIndex) {
        var view = ClusterView()
        view.securedIndexes = [index]
        coordinator.observe(view, now: root.now)
    }

    @Test func `a replica waits for a piece, and goes on without it once the shard has stalled`() {
        commitRecord()
        wait(seconds: 2)
        #expect(root.ports.applying == nil)
        wait(seconds: 1)
        #expect(root.ports.applying?.first?.attachments == [link.placeholder])
    }

    @Test(arguments: [true, false], [true, false])
    func `a replica skips a piece at once only if its log and the root wait for each other`(
        needsSnapshot: Bool, hasLaterPlacement: Bool
    ) {
        shard.hearAppend(1, count: 1, byteCount: 1, commit: 1)
        if needsSnapshot {
            shard.hear(.snapshotOffer(index: 5, term: 1))
            shard.driver.snapshotInstallFailed(now: root.now)
        }
        let link = RaftLink(shard: 0, index: 6, term: 1)
        let placement = RaftEntry(index: 2, term: 1, kind: .noop, payload: Self.members().payload)
        commitRecord(link, followedBy: hasLaterPlacement ? [placement] : [])
        let isSkipped = root.ports.applying?.first?.attachments == [link.placeholder]
        #expect(isSkipped == (needsSnapshot && hasLaterPlacement))
        #expect(coordinator.duties.missed[0] == isSkipped)
    }

    @Test(arguments: [true, false])
    func `a replica waits for a piece that an installation or a new leader may still bring`(
        hasNewLeader: Bool
    ) {
        shard.hearAppend(1, count: 1, byteCount: 1, commit: 1)
        shard.hear(.snapshotOffer(index: 5, term: 1))
        if hasNewLeader {
            shard.driver.snapshotInstallFailed(now: root.now)
            let heartbeat = RaftMessage(
                from: 3, to: 1, term: 2, body: .heartbeat(commitIndex: 0, readSequence: 0))
            shard.driver.receive(RaftBatch(messages: [heartbeat]), now: root.now)
            shard.flush()
        }
        let placement = RaftEntry(index: 2, term: 1, kind: .noop, payload: Self.members().payload)
        commitRecord(RaftLink(shard: 0, index: 6, term: 1), followedBy: [placement])
        #expect(root.driver.awaitedLink?.index == 6)
    }

    @Test func `a piece in transit is neither given up nor taken for a stall`() {
        commitRecord()
        var heartbeat = RaftMessage(
            from: 2, to: 1, term: 1, body: .heartbeat(commitIndex: 0, readSequence: 0))
        heartbeat.transitIndex = 1
        for _ in 0..<30 {
            shard.driver.receive(RaftBatch(messages: [heartbeat]), now: root.now)
            root.hear(heartbeat.body)
            root.driver.tick(now: root.now)
            wait(seconds: 0)
        }
        #expect(root.ports.applying == nil)
        #expect(!root.driver.core.isImpaired)
        wait(seconds: 0)
        #expect(root.ports.applying?.first?.attachments == [link.placeholder])
    }

    @Test func `a database that isn't distributed never goes on without a piece`() {
        root.ports.skippedShards = nil
        commitRecord()
        wait(seconds: 10)
        #expect(root.ports.applying == nil)
        #expect(coordinator.duties.needsPeerSnapshot)
    }

    @Test func `a restart helps only while a missed piece is in the log, and is not secured`() {
        commitRecord()
        wait(seconds: 4)
        root.applyAll()
        #expect(coordinator.duties.missed[0] && coordinator.duties.advancedByRestart.isEmpty)
        shard.hearAppend(1, count: 1, byteCount: 1, commit: 1)
        #expect(coordinator.duties.advancedByRestart == ShardSet(shard: 0))
        secure(through: 1)
        #expect(coordinator.duties.advancedByRestart.isEmpty)
    }

    @Test func `no snapshot covers a missed piece until a majority has secured it`() {
        commitRecord()
        wait(seconds: 4)
        root.applyAll()
        let number = root.driver.demandSnapshot()
        #expect(!root.driver.hasSnapshot(number, now: root.now))
        #expect(root.ports.snapshots.isEmpty)
        secure(through: 1)
        #expect(!root.driver.hasSnapshot(number, now: root.now))
        #expect(root.ports.snapshots == [1])
        root.driver.snapshotMade(index: 1, now: root.now)
        #expect(root.driver.hasSnapshot(number, now: root.now))
    }

    @Test(arguments: [true, false], [true, false])
    func `a task gets its snapshot once the missed pieces of other shards are secured`(
        isSecured: Bool, replacesLog: Bool
    ) async {
        commitRecord()
        wait(seconds: 4)
        root.applyAll()
        shard.hearAppend(1, count: 1, byteCount: 1, commit: 1)
        root.driver.custody.miss(piece(of: 1), at: 1)
        var seconds = 0
        let host = ScriptedShardHost(root: root, coordinator: coordinator) {
            root.now = root.now.advanced(by: .seconds(1))
            seconds += 1
            guard isSecured else { return }
            switch seconds {
            case 2: _ = root.driver.custody.secure(through: [1, 1])
            // The snapshot has begun, and takes longer than the wait for it.
            case 3: root.driver.custody.miss(piece(of: 1), at: 2)
            case 20: root.driver.snapshotMade(index: 1, now: root.now)
            default: break
            }
        }
        let (snapshots, own) = (RootSnapshots(host), ShardSet(shard: 0))
        let prepared: Void? =
            replacesLog
            ? try? await snapshots.prepareToReplaceLogs(of: own)
            : try? await snapshots.make(forgettingMissesOf: own)
        #expect((prepared != nil) == isSecured)
        #expect(seconds == (isSecured ? 20 : 5))
    }

    @Test func `shards that miss pieces in turns do not delay a snapshot forever`() {
        commitRecord()
        wait(seconds: 4)
        root.applyAll()
        secure(through: 1)
        let driver = root.driver
        driver.custody.miss(piece(of: 1), at: 10)
        driver.custody.miss(piece(of: 2), at: 11)
        let number = driver.demandSnapshot()
        // Each round secures the entry of two rounds before, and then misses a piece of both shards.
        for index: RaftIndex in 12...13 {
            #expect(!driver.hasSnapshot(number, now: root.now) && root.ports.snapshots.isEmpty)
            driver.secure(through: [1, index - 2, index - 2], now: root.now)
            for shard in 1...2 { driver.custody.miss(piece(of: shard), at: index) }
        }
        #expect(!driver.hasSnapshot(number, now: root.now) && root.ports.snapshots == [1])
        driver.custody.miss(piece(of: 1), at: 14)
        #expect(coordinator.duties.missed == ShardSet(shard: 1))
    }

    @Test
    func `a shard that was fetched again keeps a waiting snapshot from covering its next miss`() {
        _ = root.driver.demandSnapshot()
        root.driver.custody.miss(piece(of: 0), at: 1)
        secure(through: 1)
        coordinator.forgetMisses(of: ShardSet(shard: 0))
        root.driver.custody.miss(piece(of: 0), at: 2)
        #expect(coordinator.duties.missed == ShardSet(shard: 0))
    }

    @Test(arguments: [true, false])
    func `both ends of a move keep their copies recoverable`(isSource: Bool) {
        var members: RaftMembers = Self.members(replicas: [2])
        members.shardPool?.placements?[0].outgoing = isSource ? [1] : []
        members.shardPool?.placements?[0].incoming = isSource ? nil : 1
        let node = Self(members)
        #expect(node.coordinator.duties.indispensable(before: .max) == ShardSet(shard: 0))
        node.commitRecord()
        node.wait(seconds: 5)
        #expect(node.coordinator.duties.missed == ShardSet(shard: 0))
        node.secure(through: 1)
        #expect(node.coordinator.duties.missed.isEmpty)
    }

    @Test func `a log is needed by the shards that were split from its own`() {
        let others: [DriverFixture] = (1..<12).map { _ in DriverFixture() }
        coordinator.add(others.map(\.driver), now: root.now)
        for log in others { log.hearAppend(1, count: 1, byteCount: 1, commit: 1) }
        func dependents(ofLog log: Int) -> [Int] {
            (0..<12).filter { held in
                root.ports.skippedShards = ShardSet.all(12).subtracting(ShardSet(shard: held))
                return coordinator.duties.needsRootSnapshot(beforeReplacing: log)
            }
        }
        #expect([0, 1, 4, 7].map(dependents) == [[], [1, 4, 7, 10], [4, 10], [7]])
    }

    @Test func `a log is needed by a half that a restart could still complete`() {
        let half = DriverFixture()
        defer { withExtendedLifetime(half) {} }
        coordinator.add([half.driver], now: root.now)
        shard.hearAppend(1, count: 1, byteCount: 1, commit: 1)
        root.ports.skippedShards = .all(2)
        #expect(!coordinator.duties.needsRootSnapshot(beforeReplacing: 0))
        root.driver.custody.miss(piece(of: 1), at: 1)
        #expect(coordinator.duties.needsRootSnapshot(beforeReplacing: 0))
    }

    @Test func `a replica's own report from before a restart doesn't make it dispensable`() {
        root.hearAppend(1, count: 10, byteCount: 1, commit: 0)
        secure(through: 8)
        #expect(coordinator.duties.indispensable(before: 20) == ShardSet(shard: 0))
        // A snapshot within the log shows that the log's end was never committed.
        #expect(coordinator.duties.indispensable(before: 8).isEmpty)
    }

    @Test func `the root's log stays until a majority has secured it`() {
        root.hearAppend(1, count: 10, byteCount: 1, commit: 10)
        root.persist()
        root.applyAll()
        root.driver.requestSnapshot(now: root.now)
        root.driver.snapshotMade(index: 10, now: root.now)
        #expect(root.driver.core.firstIndex == 1)
        secure(through: 6)
        #expect(root.driver.core.firstIndex == 7)
        #expect(coordinator.duties.indispensable(before: .max) == ShardSet(shard: 0))
        secure(through: 11)
        #expect(root.driver.core.firstIndex == 11)
        #expect(coordinator.duties.indispensable(before: .max).isEmpty)
    }

    @Test func `a node that has left a shard keeps its copy until the replicas have secured more`()
    {
        let root = DriverFixture { $0.members = Self.members(replicas: [2, 3, 4]) }
        let coordinator = ShardCoordinator(root: root.driver, shards: [shard.driver], now: root.now)
        #expect(shard.driver.isDormant)
        #expect(!coordinator.duties.mayDrop(0, staleIndex: nil))
        var view = ClusterView()
        view.securedIndexes = [5]
        coordinator.observe(view, now: root.now)
        #expect(
            [nil, 5, 6].map { coordinator.duties.mayDrop(0, staleIndex: $0) } == [
                true, true, false,
            ])
    }

    @Test func `the secured index is that of a majority, and survives a change of the leader`()
        throws
    {
        var collector = ReportCollector(
            after: nil, age: .zero, electionTimeout: .seconds(1), now: root.now)
        for (node, index, isSecured) in [
            (1, 30, false), (2, 20, true), (3, 10, true), (4, 40, true),
        ] as [(RaftNodeID, RaftIndex, Bool)] {
            var report = NodeReport(nodeID: node)
            (report.appliedIndex, report.zone, report.shards) = (
                index, "zone \(node)", [.init(shard: 0)]
            )
            report.secured[0] = isSecured
            collector.receive(report, now: root.now)
        }
        let view = collector.view(of: Self.members(), now: root.now)
        #expect(view.securedIndexes == [10])
        #expect(ClusterView(decoding: view.encoded) == view)
        var next = ReportCollector(
            after: view, age: .seconds(600), electionTimeout: .seconds(1), now: root.now)
        next.receive(NodeReport(nodeID: 2), now: root.now)
        let later = next.view(of: Self.members(), now: root.now)
        #expect(later.securedIndexes == [10])
        // The time without a leader makes no node dead.
        #expect(later.nodes[3]?.isLive == false && later.nodes[3]?.silence == .zero)
    }

    @Test func `with a witness, both other replicas must have secured a shard`() {
        var report = NodeReport(nodeID: 1)
        (report.appliedIndex, report.secured) = (30, ShardSet(shard: 0))
        let view = ClusterView(nodes: [1: .init(report: report), 2: .init(report: nil)])
        #expect(
            view.securedIndex(
                of: 0, ShardPlacement(replicas: [1, 2, 3], leader: 1), witnesses: [3]) == 0)
    }

    @Test func `the leader takes no link to the former log of a lost shard`() {
        func isTaken(_ index: RaftIndex, _ members: RaftMembers) -> Bool {
            var floors = ShardFloors()
            let record = RaftLinks(rootTerm: 1, links: [RaftLink(shard: 0, index: index, term: 1)])
                .appended(to: ByteBuffer())
            return floors.refusal(of: record, in: 1, members: members) == nil
        }
        #expect(isTaken(5, Self.members().removing(2)))
        var members = Self.members().removing(2).removing(3)
        #expect(!isTaken(5, members))
        members.shardPool?.refound(0, on: 1)
        #expect(!isTaken(5, members) && isTaken(1 << 44 + 1, members))
    }

    @Test func `a damaged view is refused or read, but never traps`() {
        var report = NodeReport(nodeID: 1)
        report.shards = [.init(shard: 3)]
        let bytes = ClusterView(nodes: [1: .init(report: report)]).encoded
        #expect(
            ClusterView(decoding: bytes.getSlice(at: 0, length: bytes.readableBytes - 1)!) == nil)
        for position in 0..<bytes.readableBytes {
            var damaged = bytes
            damaged.setInteger(UInt8(0xFF), at: position)
            #expect(ClusterView(decoding: damaged) != ClusterView(decoding: bytes))
        }
    }
}
