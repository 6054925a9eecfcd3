internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore
internal import Synchronization

/// Makes the other nodes retain the changes that this node's subscribers have yet to fetch from them.
///
/// A hold goes to every data node, because any of them may receive a shard. The action's body is a list of `ShardMessages` items:
/// the sender's ID and its applied index without bytes, then for each table the earliest position and the name.
final class ChangeHolds: Sendable {
    /// The position of one subscriber.
    struct Hold: Sendable {
        fileprivate let holds: ChangeHolds
        fileprivate let id: UInt64

        /// The subscriber no longer needs the changes up to this entry.
        func advance(to index: RaftIndex) {
            holds.state.withLock { $0.positions[id]?.index = index }
        }

        func end() { holds.state.withLock { $0.positions[id] = nil } }
    }

    private struct State {
        var positions: [UInt64: (table: String, index: RaftIndex)] = [:]
        var lastID: UInt64 = 0
        var isRenewing = false
    }

    private static let action = "marble.hold_changes"
    private static let renewalInterval = Duration.seconds(1)
    /// The holds of a node that has failed or has no subscribers left expire after this time.
    private static let duration = Duration.seconds(10)

    private let database: Database
    private let router: LeaderRouter
    private let barrier: ReadBarrier
    private let state = Mutex(State())

    init(database: Database, router: LeaderRouter, barrier: ReadBarrier) {
        self.database = database
        self.router = router
        self.barrier = barrier
    }

    /// Registers a subscriber. The nodes that respond in time retain its changes when this returns.
    func begin(table: String, after index: RaftIndex) async -> Hold {
        let (id, isRenewing) = state.withLock { state in
            state.lastID += 1
            state.positions[state.lastID] = (table, index)
            defer { state.isRenewing = true }
            return (state.lastID, state.isRenewing)
        }
        if !isRenewing { Task { await renew() } }
        if database.isPartitioned(table: table) { await send() }
        return Hold(holds: self, id: id)
    }

    private func renew() async {
        while true {
            try? await Task.sleep(for: Self.renewalInterval)
            let isNeeded = state.withLock { state in
                state.isRenewing = !state.positions.isEmpty
                return state.isRenewing
            }
            guard isNeeded else { return }
            await send()
        }
    }

    /// A failure is ignored: the next renewal follows soon, and a subscriber whose changes are discarded gets an error.
    private func send() async {
        guard database.isDistributed, let raft = try? router.raft() else { return }
        let earliest = state.withLock {
            Dictionary($0.positions.values.map { ($0.table, $0.index) }, uniquingKeysWith: min)
        }.filter { database.isPartitioned(table: $0.key) }
        if earliest.isEmpty { return }
        let items =
            [(router.nodeID, ByteBuffer()), (raft.appliedIndex, ByteBuffer())]
            + earliest.map { ($0.value, ByteBuffer(string: $0.key)) }
        await router.directory.broadcast(
            FlightAction(type: Self.action, body: ShardMessages.encode(items)))
    }

    /// Answers another node's hold; returns false for any other action.
    func answer(_ request: FlightAction, _ context: FlightCallContext) async throws -> Bool {
        guard request.type == Self.action else { return false }
        try context.require(.peer, for: "the action \(Self.action)")
        let items = try ShardMessages.items(in: request.body)
        guard items.count >= 2 else { throw HistoryTicket.malformed }
        // The tables may be new.
        try await barrier.waitUntilApplied(items[1].number)
        database.holdChanges(
            items.dropFirst(2).map { (String(buffer: $0.bytes), $0.number) }, for: items[0].number,
            duration: Self.duration)
        return true
    }
}
