package import MarbleRaft

/// Restores the votes of a node that has lost Raft state: first in the root, which knows what shards exist, then in each shard.
package enum VoteRecovery {
    /// To be called regularly while `NodeIdentity.hasForgotten`. The caller then carries out the records' actions, and flushes
    /// the drivers.
    package static func step(_ records: inout PeerRecords, root: RaftDriver, now: RaftInstant) {
        records.announceStart()
        let pool: ShardPool? = root.committedMembers.shardPool
        guard var forgotten = records.identity.forgottenShards else {
            if records.mayRegainVote, hasRejoined(root, records, now: now) {
                records.regainVote(except: ForgottenShards(pool))
            }
            return
        }
        for number in forgotten.shards.shards where root.shards.indices.contains(number) {
            let shard: RaftDriver = root.shards[number]
            if let base = forgotten.refoundingIndex(of: number, in: pool) {
                if shard.core.persistedIndex >= base { forgotten.remove(number) }
            } else if !shard.isDormant, hasRejoined(shard, records, now: now) {
                forgotten.remove(number)
            }
        }
        if forgotten != records.identity.forgottenShards { records.regainVote(except: forgotten) }
    }

    /// A quorum must know this start, so that no other copy of the directory can be part of a quorum unnoticed.
    private static func hasRejoined(_ group: RaftDriver, _ records: PeerRecords, now: RaftInstant)
        -> Bool
    {
        group.passBarrier(now: now) && group.core.hasQuorumOfPeers(where: records.knowsStart)
    }
}
