import MarbleRaft
import NIOCore
import Testing

@testable import MarbleReplication

/// Node 1 has the root's entries 1 to 5, and is offered a snapshot at 20. The only shard is secured through 5.
@Suite struct DeclinedSnapshotTests {
    private let root: DriverFixture
    private let shard = DriverFixture()
    private let coordinator: ShardCoordinator

    init() { self.init(replicas: [1, 2, 3]) }

    private init(replicas: [RaftNodeID]) {
        var members = RaftMembers(RaftMembership(voters: [1, 2, 3], learners: [4]))
        members.shardPool = ShardPool(
            [ShardPlacement(replicas: replicas, leader: 2)], root: members.membership)
        root = DriverFixture { $0.members = members }
        root.ports.skippedShards = []
        coordinator = ShardCoordinator(root: root.driver, shards: [shard.driver], now: root.now)
        root.hearAppend(1, count: 5, byteCount: 1, commit: 3)
        root.persist()
        secure(through: 5)
        offer()
    }

    private func secure(through index: RaftIndex) {
        var view = ClusterView()
        view.securedIndexes = [index]
        coordinator.observe(view, now: root.now)
    }

    private func offer() { root.hear(.snapshotOffer(index: 20, term: 1)) }

    private func entries(_ range: ClosedRange<RaftIndex>, term: RaftTerm = 1) -> [RaftEntry] {
        range.map { RaftEntry(index: $0, term: term, kind: .command, payload: ByteBuffer()) }
    }

    /// The values are the nodes' applied indexes, and whether they have secured the shard.
    private static func view(_ nodes: [RaftNodeID: (RaftIndex, Bool)]) -> ClusterView {
        var view = ClusterView()
        for (id, (index, isSecured)) in nodes {
            var report = NodeReport(nodeID: id)
            (report.appliedIndex, report.secured) = (index, isSecured ? .all(1) : [])
            report.shards = [NodeReport.Shard(shard: 0)]
            report.shards[0].term = 1
            view.nodes[id] = ClusterView.Node(report: report)
        }
        return view
    }

    @Test(arguments: [[1, 2, 3], [2, 3, 4]] as [[RaftNodeID]])
    func `a node declines a snapshot of entries that a shard has not secured`(
        replicas: [RaftNodeID]
    ) {
        let node = Self(replicas: replicas)
        #expect(node.root.driver.installing == nil)
        #expect(node.coordinator.duties.missingEntries == 4...20)
        #expect(node.root.driver.awaitsBackfill)
        node.secure(through: 6)
        #expect(node.coordinator.duties.missingEntries == nil)
        node.offer()
        #expect(node.root.driver.installing == 20)
    }

    @Test func `entries from a follower take the place of the snapshot once they are durable`() {
        #expect(root.driver.appendCommitted(entries(6...20), previousTerm: 1))
        #expect(coordinator.duties.missingEntries == nil)
        let confirmation = RaftMessage.Body.snapshotResponse(installed: true, index: 20)
        offer()
        #expect(!root.ports.sent.contains { $0.message.body == confirmation })
        root.persist()
        #expect(root.ports.sent.contains { $0.message.body == confirmation })
        root.applyAll()
        #expect(root.driver.appliedIndex == 20)
    }

    @Test func `a node whose shards have not started accepts the snapshot`() {
        root.driver.shards = []
        offer()
        #expect(root.driver.installing == 20)
    }

    @Test func `entries that do not continue the log are ignored`() {
        #expect(!root.driver.appendCommitted(entries(7...20), previousTerm: 1))
        #expect(!root.driver.appendCommitted(entries(6...20, term: 2), previousTerm: 1))
        #expect(!root.driver.appendCommitted(entries(6...8) + entries(10...12), previousTerm: 1))
        #expect(
            !root.driver.appendCommitted(entries(.max ... .max) + entries(6...6), previousTerm: 1))
        #expect(root.driver.core.lastIndex == 5)
    }

    @Test func `without the entries, a replica gives up its copy only for a newer one`() {
        let none = Self.view([2: (20, false), 3: (5, true)])
        #expect(coordinator.waiveEntries(given: none, now: root.now) == .all(1))
        offer()
        #expect(root.driver.installing == nil)
        #expect(coordinator.waiveEntries(given: Self.view([2: (20, true)]), now: root.now).isEmpty)
        offer()
        #expect(root.driver.installing == 20)
    }

    @Test func `a copy on a stalled node is no replacement`() {
        var view = Self.view([2: (20, true)])
        view.nodes[2]?.isStalled = true
        #expect(coordinator.waiveEntries(given: view, now: root.now) == .all(1))
    }

    @Test func `a copy on a node without the shard's log is no replacement`() {
        var view = Self.view([2: (20, true)])
        view.nodes[2]?.report?.shards[0].term = 0
        #expect(coordinator.waiveEntries(given: view, now: root.now) == .all(1))
    }

    @Test(arguments: [1, 2] as [RaftNodeID])
    func `only the survivor of a lost shard reports it before its log is founded`(
        survivor: RaftNodeID
    ) throws {
        var members = root.driver.members
        members.shardPool?.refound(0, on: survivor)
        let root = DriverFixture { $0.members = members }
        let coordinator = ShardCoordinator(root: root.driver, shards: [shard.driver], now: root.now)
        coordinator.followPlacements()
        #expect(shard.driver.isDormant)
        #expect(coordinator.duties.reports.map(\.term) == (survivor == 1 ? [1] : []))
        #expect(try #require(members.shardPool?.placements?[0]).base.term > 1)
    }

    @Test func `a waiver expires`() {
        #expect(coordinator.waiveEntries(given: Self.view([2: (20, true)]), now: root.now).isEmpty)
        root.now = root.now.advanced(by: .seconds(1))
        offer()
        #expect(root.driver.installing == nil)
    }

    @Test func `lagging replicas give up their copies in turn, unless the root needs a vote`() {
        func isAllowed(_ id: RaftNodeID, _ nodes: [RaftNodeID: (RaftIndex, Bool)]) -> Bool {
            CopySurrender(
                nodeID: id, ownIndex: 5, snapshotIndex: 20,
                membership: RaftMembership(voters: [1, 2, 5], learners: [3, 4]),
                view: Self.view(nodes)
            ).isAllowed(of: 0, ShardPlacement(replicas: [2, 3, 5], leader: 2))
        }
        #expect(isAllowed(3, [1: (20, false), 2: (20, true), 5: (5, true)]))
        #expect(!isAllowed(5, [1: (20, false), 2: (20, true), 3: (5, true)]))
        #expect(!isAllowed(5, [1: (20, false), 2: (20, true), 3: (20, false)]))
        #expect(isAllowed(5, [2: (20, true), 3: (20, false)]))
    }

    @Test(arguments: [
        (RaftMembership(voters: [1, 2, 3, 4]), true),
        (RaftMembership(voters: [2, 3, 4], learners: [1]), false),
        (RaftMembership(voters: [2, 3, 4], outgoingVoters: [1, 2, 4]), true),
        (RaftMembership(voters: [1, 2, 3], learners: [4]), false),
    ])
    func `the leader's membership decides whether the root needs a vote`(
        membership: RaftMembership, isNeeded: Bool
    ) {
        // Node 3 has yet to fetch the shard, so it is not this node's turn. Node 4 is down.
        let view = Self.view([2: (20, true), 3: (20, false)])
        let waiting = coordinator.waiveEntries(given: view, membership: membership, now: root.now)
        #expect(waiting.isEmpty == isNeeded)
    }
}
