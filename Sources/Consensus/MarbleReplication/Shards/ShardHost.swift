package import MarbleRaft

/// What runs a node's root and shards: a server's event loop and transport, or the simulator.
package protocol ShardHost: Sendable {
    var isSpaceLow: Bool { get }

    /// Runs `body` on the drivers' thread, with the root's driver. The coordinator is nil until the shards run. Throws once the node has stopped.
    func withDrivers<Value: Sendable>(
        _ body: @escaping @Sendable (RaftDriver, ShardCoordinator?, RaftInstant) throws -> Value
    ) async throws -> Value

    func sleep(for duration: Duration) async throws

    /// Accepts the latest view from the root's leader.
    func observe(_ view: ClusterView)

    /// On the root's leader, records a pool unless there is one. Returns once the shards run on this node.
    ///
    /// - Parameter placements: returns the nodes of each shard; nil if every shard is to be on every node.
    func create(count: Int, placements: @escaping @Sendable (RaftMembers) -> [ShardPlacement]?)
        async throws

    /// On the root's leader, changes the pool. Returns once that is committed, and fails like a membership change.
    func changePool(_ edit: @escaping @Sendable (inout ShardPool) throws(RaftError) -> Void)
        async throws

    /// Describes a peer's newest snapshot of a shard, or of the root for nil.
    func newestSnapshot(of shard: Int?, at peer: RaftNodeID) async throws -> (
        name: SnapshotStore.Name, members: RaftMembers?
    )

    /// Replaces a shard's whole log with an empty snapshot, unless the log goes beyond that.
    func emptyLog(of shard: Int, through name: SnapshotStore.Name, members: RaftMembers?)
        async throws

    /// Fetches a table file, from where an earlier attempt ended.
    ///
    /// - Parameter pause: returns how long to wait after some bytes, which `received` counts.
    func fetch(
        _ file: RaftStateFile, from peer: RaftNodeID, pause: @escaping @Sendable (Int) -> Duration,
        received: @escaping @Sendable (Int) -> Void) async throws
}

extension ShardHost {
    /// Throws `stopped` unless the shards are running.
    package func duties<Value: Sendable>(_ read: @escaping @Sendable (ShardDuties) -> Value)
        async throws -> Value
    {
        try await withDrivers { _, coordinator, _ in
            guard let coordinator else { throw RaftError(.stopped, "the shards aren't running") }
            return read(coordinator.duties)
        }
    }
}
