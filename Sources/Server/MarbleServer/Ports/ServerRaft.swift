internal import MarbleCluster
internal import MarbleEngine
internal import MarbleFlight
internal import NIOCore
internal import Synchronization

/// Gives the engine the node's `RaftServer`, which is created after the services.
final class ServerRaft: RaftPort {
    private let configuredID: RaftNodeID
    private let server = AtomicLazyReference<RaftServer>()
    /// Whether the process starts the node again after an error that a restart repairs. An embedded node would stay down.
    private let isRestartable: Atomic<Bool> = Atomic(false)

    init(nodeID: RaftNodeID) { configuredID = nodeID }

    func attach(_ raft: RaftServer) { _ = server.storeIfNil(raft) }

    func allowRestarts() { isRestartable.store(true, ordering: .relaxed) }

    /// Stops the node with an error that a restart repairs, unless the node would then stay down.
    func restart(after error: RaftError) async {
        guard isRestartable.load(ordering: .relaxed) else { return }
        await server.load()?.restart(after: error)
    }

    func started() throws(FlightError) -> RaftServer {
        if let raft = server.load() { return raft }
        throw FlightError(.unavailable, "node \(nodeID) is starting; try again")
    }

    var nodeID: RaftNodeID { server.load()?.nodeID ?? configuredID }
    var isWitness: Bool { server.load()?.isWitness ?? false }
    var leaderID: RaftNodeID? { server.load()?.leader?.nodeID }
    var leadingTerm: RaftTerm? { server.load()?.leadingTerm }
    var appliedIndex: RaftIndex { server.load()?.appliedIndex ?? 0 }
    var isSpaceLow: Bool { server.load()?.shards?.isSpaceLow ?? false }
    var shards: (any ShardsPort)? { server.load()?.shards }

    func distance(to member: RaftNodeID) -> PeerDistance {
        server.load()?.distance(to: member) ?? PeerDistance()
    }

    func lastIndex() async throws -> RaftIndex { try await started().status.lastIndex }

    func readIndex() async throws -> RaftIndex { try await started().readIndex() }

    /// The pipeline admits no proposal before this node has led, so the server exists.
    func propose(
        _ payloads: [ByteBuffer], owner: any RaftProposalOwner, firstToken: UInt64,
        in sequence: RaftProposalSequence, haveLinks: Bool
    ) {
        server.load()?.propose(
            payloads, owner: owner, firstToken: firstToken, in: sequence, haveLinks: haveLinks)
    }

    func entries(from index: RaftIndex, byteCountMax: Int) async throws -> [RaftEntry] {
        try await started().entries(from: index, byteCountMax: byteCountMax)
    }

    func pieces(of links: [RaftLink], byteCountMax: Int) async throws -> [StoredLinks.Piece] {
        try await started().pieces(of: links, byteCountMax: byteCountMax)
    }
}

extension RaftShards: ShardsPort {}
