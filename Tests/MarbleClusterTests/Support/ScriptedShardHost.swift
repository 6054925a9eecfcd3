import MarbleRaft

@testable import MarbleReplication

/// Runs a fixture's drivers on the caller's task, and calls a script instead of sleeping. It has no peers.
struct ScriptedShardHost: ShardHost, @unchecked Sendable {
    let root: DriverFixture
    let coordinator: ShardCoordinator
    let script: () -> Void

    private static let noPeers = RaftError(.unavailable, "the host has no peers")

    var isSpaceLow: Bool { false }

    func withDrivers<Value: Sendable>(
        _ body: @escaping @Sendable (RaftDriver, ShardCoordinator?, RaftInstant) throws -> Value
    ) throws -> Value {
        try body(root.driver, coordinator, root.now)
    }

    func sleep(for duration: Duration) { script() }

    func observe(_ view: ClusterView) { coordinator.observe(view, now: root.now) }

    func create(count: Int, placements: @escaping @Sendable (RaftMembers) -> [ShardPlacement]?)
        throws
    { throw Self.noPeers }

    func changePool(_ edit: @escaping @Sendable (inout ShardPool) throws(RaftError) -> Void) throws
    { throw Self.noPeers }

    func newestSnapshot(of shard: Int?, at peer: RaftNodeID) throws -> (
        name: SnapshotStore.Name, members: RaftMembers?
    ) { throw Self.noPeers }

    func emptyLog(of shard: Int, through name: SnapshotStore.Name, members: RaftMembers?) throws {
        throw Self.noPeers
    }

    func fetch(
        _ file: RaftStateFile, from peer: RaftNodeID, pause: @escaping @Sendable (Int) -> Duration,
        received: @escaping @Sendable (Int) -> Void
    ) throws { throw Self.noPeers }
}
