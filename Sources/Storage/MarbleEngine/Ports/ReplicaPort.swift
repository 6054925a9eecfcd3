package import MarbleRaft
package import MarbleReplication

/// The node's current settings, its disk and its Raft groups, as far as the placement of shards needs them.
package protocol ReplicaPort: Sendable {
    var zone: String { get }
    var leaderZone: String { get }
    var replicaCount: Int { get }
    var repairDelay: Duration { get }
    /// For all fetches together; 0 for no limit.
    var moveBytesPerSecond: Int { get }
    /// Blocking.
    var disk: (byteCount: UInt64, freeByteCount: UInt64)? { get }
    /// Never waits for the disk or for another thread.
    var condition: NodeCondition { get }
    /// Throws while the node isn't running.
    var host: any ShardHost { get throws }
    /// Throws while the node isn't running.
    var files: any RaftFilesHost { get throws }
    var scrub: ScrubSettings { get }

    func initialShardCount(for founders: RaftMembership) -> Int

    /// Makes the node's copies durable, by `RootSnapshots.make`.
    func secureCopies(regained: ShardSet) async throws

    /// Hands over the node's leaderships, and restarts the node. Does nothing if a node that has stopped would stay down.
    func restart(after error: RaftError) async
}
