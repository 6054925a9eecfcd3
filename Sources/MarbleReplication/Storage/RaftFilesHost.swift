package import MarbleEnvironment
package import MarbleRaft

/// Gives access to the log and the snapshots of a running node, in order to verify them. A shard of nil stands for the root.
package protocol RaftFilesHost: Sendable {
    var fileSystem: any FileSystem { get }
    var dataDirectory: String { get }

    func logSegments() async throws -> [DurableRaftLog.Segment]

    /// Starts the repair of a damaged log, which costs the node its vote for a while.
    ///
    /// - Returns: false if the cluster can't do without that vote now.
    func repairLog(_ damage: RaftError) async -> Bool

    /// Runs `body` on the drivers' thread, with a group that is running.
    func withGroup<Value: Sendable>(
        of shard: Int?,
        _ body: @escaping @Sendable (RaftDriver, SnapshotStore, RaftInstant) -> Value
    ) async throws -> Value
}

extension RaftDriver {
    /// The index of the snapshot that a restart needs; nil if there is none.
    package var neededSnapshotIndex: RaftIndex? { snapshotIndex > 0 ? snapshotIndex : nil }
}
