package import MarbleRaft
package import NIOCore

/// A state machine that, from some entry on, keeps the rows of only some shards on each node.
package protocol RaftShardedStateMachine: RaftStateMachine {
    /// Called before the first restore. A snapshot that another node wrote has that node's shards, which this one ignores.
    func setNodeID(_ nodeID: RaftNodeID)

    /// Whether a command requires `RaftFeatures.placement`. It is marked, so that earlier releases refuse the log.
    static func needsPlacement(_ command: ByteBuffer) -> Bool

    /// Whether a command is unknown to the releases that skip unknown commands.
    static func needsStrictReader(_ command: ByteBuffer) -> Bool

    /// The shards whose entries it has no use for; nil while it needs those of every shard. Cheap, from any thread.
    ///
    /// Unless this is nil, an attachment may be `RaftLink.placeholder`, for any shard.
    var skippedShards: ShardSet? { get }
}
