package import MarbleEnvironment
package import MarbleRaft

/// What a data directory holds of one shard. Its entries are in the node's log; its snapshots record only its members.
package struct OpenedShard: Sendable {
    package let snapshots: SnapshotStore
    /// Tracks the applied index, and nothing else.
    package let stateMachine = WitnessStateMachine()
    package let recovered: RaftDriver.Recovered

    /// The directory that has a subdirectory for each shard.
    package static func directory(in dataDirectory: String) -> String {
        FilePaths.join(dataDirectory, "shards")
    }

    /// Opens a shard, or creates it empty. Blocking.
    ///
    /// - Parameter soleMember: this node, if it is the cluster's only member. A snapshot that is corrupt or missing is then
    ///   written again. With other members, only they know who belonged to the shard at its index.
    package init(
        _ shard: Int, store: any RaftLogStore, fileSystem: any FileSystem, dataDirectory: String,
        soleMember: RaftNodeID? = nil
    ) throws(RaftError) {
        let groupID = ShardPool.groupID(ofShard: shard)
        snapshots = try Self.snapshots(
            of: shard, fileSystem: fileSystem, dataDirectory: dataDirectory)
        if let soleMember {
            try LostEmptySnapshot(in: snapshots, log: store.recovery(group: groupID))?
                .rewrite(members: RaftMembers(RaftMembership(voters: [soleMember])))
        }
        var recovered = try RaftDriver.Recovered.recover(
            store: store, snapshots: snapshots, stateMachine: stateMachine, groupID: groupID)
        // The tails of all shards together would exceed a node's budget.
        recovered.tail = nil
        self.recovered = recovered
    }

    package static func snapshots(of shard: Int, fileSystem: any FileSystem, dataDirectory: String)
        throws(RaftError) -> SnapshotStore
    {
        try SnapshotStore(
            fileSystem: fileSystem,
            directory: FilePaths.join(directory(in: dataDirectory), String(shard)))
    }

    /// Reads the newest snapshot of each shard, without changing anything. A node may be running.
    ///
    /// - Returns: how many snapshots there are, and a message for each that is corrupt.
    package static func verifySnapshots(fileSystem: any FileSystem, dataDirectory: String) throws
        -> (count: Int, flaws: [String])
    {
        let parent = directory(in: dataDirectory)
        guard try fileSystem.exists(parent) else { return (0, []) }
        var (count, flaws) = (0, [String]())
        for shard in try fileSystem.list(parent).compactMap({ Int($0) }).sorted() {
            do throws(RaftError) {
                let directory = FilePaths.join(parent, String(shard))
                guard let latest = try SnapshotStore.latest(in: directory, fileSystem) else {
                    continue
                }
                try latest.source.verify()
            } catch {
                guard error.damage != nil else { throw error }
                flaws.append("the snapshot of shard \(shard): \(error.message)")
            }
            count += 1
        }
        return (count, flaws)
    }
}
