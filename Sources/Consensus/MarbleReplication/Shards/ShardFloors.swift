internal import MarbleRaft
internal import NIOCore

/// Decides which links the root's leader accepts: none at or below a shard's floor, which nodes may have discarded.
///
/// A new leader starts without floors. It accepts only entries that were proposed to the shards after it was elected, and those
/// lie above the commit indexes from which earlier leaders took their floors.
struct ShardFloors {
    private var term: RaftTerm = 0
    private var floors: [RaftIndex] = []
    /// How many proposals came too late for a floor.
    private(set) var lateCount = 0

    private static let late = RaftError(
        .superseded,
        "the write waited too long between its shards and its commit; it had no effect, so it is safe to retry"
    )
    private static let otherTerm = RaftError(
        .superseded,
        "the leadership changed before the write was committed; it had no effect, so it is safe to retry"
    )

    func floor(ofShard shard: Int, in term: RaftTerm) -> RaftIndex {
        term == self.term && floors.indices.contains(shard) ? floors[shard] : 0
    }

    mutating func raise(to indexes: [RaftIndex], in term: RaftTerm) {
        floors = indexes.indices.map { max(indexes[$0], floor(ofShard: $0, in: term)) }
        self.term = term
    }

    /// Why the leader of a term can't append a payload with links; nil if it can.
    mutating func refusal(of payload: ByteBuffer, in term: RaftTerm, members: RaftMembers)
        -> RaftError?
    {
        let shardCount = members.shardPool?.count ?? 0
        guard let trailer = RaftLinks.split(payload)?.trailer, trailer.kind == .command,
            trailer.links.allSatisfy({ $0.shard < shardCount })
        else {
            return RaftError(.malformed, "the links of a write to shards are malformed")
        }
        guard trailer.rootTerm == term else { return Self.otherTerm }
        // The survivor of a lost shard may lack the pieces of its former log.
        if let placements = members.shardPool?.placements,
            trailer.links.contains(where: {
                $0.index <= placements[$0.shard].base.index || members.hasLost(placements[$0.shard])
            })
        {
            return Self.late
        }
        guard trailer.links.allSatisfy({ $0.index > floor(ofShard: $0.shard, in: term) }) else {
            lateCount += 1
            return Self.late
        }
        return nil
    }
}
