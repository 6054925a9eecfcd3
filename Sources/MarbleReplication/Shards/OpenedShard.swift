package import MarbleEnvironment
internal import MarbleRaft

/// What a data directory holds of one shard. Its entries are in the node's log; its snapshots record only its members.
package struct OpenedShard: Sendable {
    package let snapshots: SnapshotStore
    /// Tracks the applied index, and nothing else.
    package let stateMachine = WitnessStateMachine()
    package let recovered: RaftDriver.Recovered

    /// Opens a shard, or creates it empty. Blocking.
    package init(
        _ shard: Int, store: any RaftLogStore, fileSystem: any FileSystem, dataDirectory: String
    ) throws(RaftError) {
        snapshots = try SnapshotStore(
            fileSystem: fileSystem,
            directory: FilePaths.join(FilePaths.join(dataDirectory, "shards"), String(shard)))
        var recovered = try RaftDriver.Recovered.recover(
            store: store, snapshots: snapshots, stateMachine: stateMachine,
            groupID: ShardPool.groupID(ofShard: shard))
        // The tails of all shards together would exceed a node's budget.
        recovered.tail = nil
        self.recovered = recovered
    }
}
