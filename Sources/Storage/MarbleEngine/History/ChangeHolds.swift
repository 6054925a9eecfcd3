internal import MarbleDB
internal import MarbleRaft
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

    private static let renewalInterval = Duration.seconds(1)
    /// The holds of a node that has failed or has no subscribers left expire after this time.
    private static let duration = Duration.seconds(10)

    private let node: NodeContext
    private let state = Mutex(State())

    private var database: Database { node.database }

    init(_ node: NodeContext) { self.node = node }

    /// Registers a subscriber. The nodes that respond in time retain its changes when this returns.
    func begin(table: String, after index: RaftIndex) async -> Hold {
        let (id, isRenewing) = state.withLock { state in
            state.lastID += 1
            state.positions[state.lastID] = (table, index)
            defer { state.isRenewing = true }
            return (state.lastID, state.isRenewing)
        }
        if !isRenewing { node.runtime.spawn { await self.renew() } }
        if database.catalog.isPartitioned(table: table) { await send() }
        return Hold(holds: self, id: id)
    }

    private func renew() async {
        while (try? await node.runtime.sleep(for: Self.renewalInterval)) != nil {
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
        guard database.isDistributed else { return }
        let earliest = state.withLock {
            Dictionary($0.positions.values.map { ($0.table, $0.index) }, uniquingKeysWith: min)
        }.filter { database.catalog.isPartitioned(table: $0.key) }
        if earliest.isEmpty { return }
        let items =
            [(node.id, ByteBuffer()), (node.raft.appliedIndex, ByteBuffer())]
            + earliest.sorted(by: <).map { ($0.value, ByteBuffer(string: $0.key)) }
        let body: ByteBuffer = ShardMessages.encode(items)
        await concurrently(on: node.directory.candidates(for: 0)) { [node] in
            try await node.peers.call(.holdChanges, body, at: $0, timeout: .seconds(1))
        }
    }

    /// Answers another node's hold.
    func answer(_ body: ByteBuffer) async throws -> ByteBuffer {
        let items = try ShardMessages.items(in: body)
        guard items.count >= 2 else { throw EngineError.malformedHistoryMessage }
        // The tables may be new.
        try await node.barrier.waitUntilApplied(items[1].number)
        database.changes.holdChanges(
            items.dropFirst(2).map { (String(buffer: $0.bytes), $0.number) }, for: items[0].number,
            duration: Self.duration)
        return ByteBuffer()
    }
}
