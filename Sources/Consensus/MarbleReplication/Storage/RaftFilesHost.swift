package import MarbleEnvironment
package import MarbleRaft

/// Gives access to the log and the snapshots of a running node, in order to verify them. A shard of nil stands for the root.
package protocol RaftFilesHost: Sendable {
    var fileSystem: any FileSystem { get }
    var dataDirectory: String { get }

    func logSegments() async throws -> [DurableRaftLog.Segment]

    /// Runs `DurableRaftLog.evacuate` on the log's thread.
    func evacuateLog(through number: UInt64) async throws -> Bool

    /// Restarts the node without its log, which costs it its vote until it has caught up.
    func abandonLog(_ damage: RaftError) async

    /// Runs `body` on the drivers' thread, with a group that is running.
    func withGroup<Value: Sendable>(
        of shard: Int?,
        _ body: @escaping @Sendable (RaftDriver, SnapshotStore, RaftInstant) -> Value
    ) async throws -> Value
}

extension RaftDriver {
    /// On the root: whether some peers are a quorum of every group that this node takes part in.
    package func isDispensable(given peers: Set<RaftNodeID>) -> Bool {
        ([self] + shards).allSatisfy {
            $0.isDormant || $0.core.hasQuorumOfPeers(where: peers.contains)
        }
    }

    /// The index of the snapshot that a restart needs; nil if there is none.
    package var neededSnapshotIndex: RaftIndex? { snapshotIndex > 0 ? snapshotIndex : nil }
}
