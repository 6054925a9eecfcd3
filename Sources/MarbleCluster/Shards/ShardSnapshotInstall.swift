internal import MarbleRaft
internal import NIOCore

/// Fetches the snapshot of a shard, which makes this node skip the shard's entries up to it.
///
/// The snapshot is empty: the effect of those entries is in the sender's root snapshot. So this node first needs a root snapshot
/// that is at least as new, its own or the sender's. A node of a distributed database fetches the shard's rows afterward instead.
struct ShardSnapshotInstall {
    let root: RaftGroup
    let peers: RaftPeers
    let peer: RaftNodeID

    private var download: PeerDownload { peers.download(for: root) }
    private var endpoint: String { peers.endpoint(of: peer) }

    private static let pollInterval = Duration.milliseconds(100)

    func fetch(_ name: SnapshotStore.Name, of shard: RaftGroup) async throws {
        let head = try await download.snapshotHead(name, of: shard.groupID, from: endpoint)
        if root.skippedShards != nil, let number = ShardPool.shard(ofGroup: shard.groupID) {
            try await peers.shards?.custodian.prepareToReplaceLog(of: number)
        } else if !root.isWitness {
            try await coverSendersRootSnapshot()
        }
        try await download.thread.run {
            _ = try shard.snapshots.write(name, EmptySnapshot(), members: head.members)
        }
    }

    func coverSendersRootSnapshot() async throws {
        let required = try await download.snapshotHead(.newest, from: endpoint).name.index
        while true {
            let coverage = try await root.eventLoop.submit { [root] in
                guard !root.isStopped else { throw RaftGroup.notRunning }
                return root.driver.cover(required, now: RaftGroup.now())
            }.get()
            switch coverage {
            case .covered: return
            case .pending: break
            case .behind:
                // The sender keeps only its newest snapshot.
                let newest = try await download.snapshotHead(.newest, from: endpoint).name
                root.input { [peer] in $0.skip(to: newest, from: peer, now: RaftGroup.now()) }
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }
}
