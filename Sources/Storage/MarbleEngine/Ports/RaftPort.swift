package import MarbleRaft
package import MarbleReplication
package import NIOCore

/// A node's replica of the root group. All members are thread-safe, and the properties are cheap.
package protocol RaftPort: Sendable {
    var nodeID: RaftNodeID { get }
    var isWitness: Bool { get }
    /// As far as this node knows.
    var leaderID: RaftNodeID? { get }
    /// Nil unless this node considers itself the leader.
    var leadingTerm: RaftTerm? { get }
    var appliedIndex: RaftIndex { get }
    /// Whether the disk is so full that this node, as the leader, refuses writes.
    var isSpaceLow: Bool { get }
    /// Nil while the node isn't running.
    var shards: (any ShardsPort)? { get }

    func distance(to member: RaftNodeID) -> PeerDistance

    /// Returns once this node has applied every entry that was committed before the call.
    @discardableResult
    func readIndex() async throws -> RaftIndex

    /// The end of this node's log, including entries that aren't durable or committed.
    func lastIndex() async throws -> RaftIndex

    /// Appends commands to the log in the order of the calls. The owner is never called within the call. Only `Proposer` uses it.
    func propose(
        _ payloads: [ByteBuffer], owner: any RaftProposalOwner, firstToken: UInt64,
        in sequence: RaftProposalSequence, haveLinks: Bool)

    /// Entries of this node's log, about `byteCountMax` bytes of them.
    func entries(from index: RaftIndex, byteCountMax: Int) async throws -> [RaftEntry]

    /// What this node's shard logs have for the first links, until that is `byteCountMax` bytes.
    func pieces(of links: [RaftLink], byteCountMax: Int) async throws -> [StoredLinks.Piece]
}

/// A node's replicas of the shard groups.
package protocol ShardsPort: Sendable {
    /// How many shards run on this node.
    var count: Int { get }
    /// The root's latest membership.
    var members: RaftMembers? { get }
    var pool: ShardPool? { get }
    /// The root's term, if this node knows that term's leader.
    var rootTerm: RaftTerm? { get }
    /// The leader of each shard, as far as this node knows.
    var leaders: [RaftNodeID?] { get }
    /// The node to send each shard's pieces to.
    var targets: [RaftNodeID?] { get }

    /// A member's address, for messages.
    func endpoint(of member: RaftNodeID) -> String

    /// Selects another target for a shard.
    func noteFailure(of node: RaftNodeID, for shard: Int)

    /// Appends pieces to shards that this node leads. Their tokens are their positions.
    func propose(_ pieces: [(shard: Int, payload: ByteBuffer)], owner: any RaftProposalOwner)

    /// On the root's leader, postpones the release of parked pieces.
    func hold(_ links: [RaftLink])

    /// The pieces that are in memory.
    func recentPayloads(of links: [RaftLink]) async throws -> [ByteBuffer?]
}

extension RaftPort {
    package var isLeader: Bool { leadingTerm != nil }

    /// The longest measured round trip to another member.
    package var longestRoundTrip: Duration {
        (shards?.members?.members ?? []).compactMap { distance(to: $0.nodeID).roundTrip }.max()
            ?? .zero
    }

    package func endpoint(of member: RaftNodeID) -> String {
        shards?.endpoint(of: member) ?? "node \(member)"
    }
}
