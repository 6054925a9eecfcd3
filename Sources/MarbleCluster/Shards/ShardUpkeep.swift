internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Carries out those `ShardDuties` that need a snapshot.
struct ShardUpkeep: Sendable {
    let shards: RaftShards
    let root: RaftGroup
    let peers: RaftPeers

    /// Does what is due. What fails is due again at the next call.
    ///
    /// - Parameter empties: whether to free the logs of shards that this node has left, which is never urgent.
    func run(empties: Bool) async throws {
        let (needsPeerSnapshot, toRefound, toEmpty) = try await shards.custodian.duties {
            ($0.needsPeerSnapshot, $0.toRefound, $0.toEmpty)
        }
        if needsPeerSnapshot, let leader = root.published.withLockedValue({ $0.leaderID }),
            leader != peers.nodeID
        {
            try await ShardSnapshotInstall(root: root, peers: peers, peer: leader)
                .coverSendersRootSnapshot()
        }
        if !toRefound.isEmpty { try await refound(toRefound) }
        for shard in toEmpty.shards where empties { try? await empty(shard) }
    }

    private func refound(_ lost: ShardSet) async throws {
        try await shards.custodian.makeRootSnapshot(forgettingMissesOf: lost)
        for shard in lost.shards {
            guard let placement = shards.pool?.placements?[shard] else { continue }
            try await install(
                placement.base, RaftMembers(RaftMembership(voters: [peers.nodeID])), in: shard)
        }
    }

    private func empty(_ shard: Int) async throws {
        guard let replica = shards.pool?.placements?[shard].leader else { return }
        let head = try await peers.download(for: root).snapshotHead(
            .newest, of: ShardPool.groupID(ofShard: shard), from: peers.endpoint(of: replica))
        try await install(head.name, head.members, in: shard)
    }

    /// Replaces a shard's whole log with an empty snapshot, unless the log goes beyond that.
    private func install(_ name: SnapshotStore.Name, _ members: RaftMembers?, in shard: Int)
        async throws
    {
        let group = shards.groups[shard]
        let isBegun = try await root.eventLoop.submit { group.driver.beginInstall(of: name) }.get()
        guard isBegun else { return }
        let written: Result<RaftMembers?, any Error>
        do {
            try await root.transferThread.run {
                _ = try group.snapshots.write(name, EmptySnapshot(), members: members)
            }
            written = .success(members)
        } catch {
            written = .failure(error)
        }
        try await root.eventLoop.submit { group.didRestore(name, written) }.get()
    }
}
