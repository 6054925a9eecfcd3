internal import MarbleCluster
internal import MarbleEngine
internal import MarbleEnvironment
internal import NIOConcurrencyHelpers

/// Gives the engine a server's shards and its live settings.
struct ServerReplicas: ReplicaPort {
    let raft: ServerRaft
    let settings: NIOLockedValueBox<NodeConfiguration>

    var zone: String { settings.withLockedValue { $0.zone } }
    var leaderZone: String { settings.withLockedValue { $0.leaderZone } }
    var replicaCount: Int { settings.withLockedValue { $0.shardReplicaCount } }
    var repairDelay: Duration { settings.withLockedValue { $0.repairDelay } }
    var moveBytesPerSecond: Int { settings.withLockedValue { $0.moveBytesPerSecond } }

    var disk: (byteCount: UInt64, freeByteCount: UInt64)? {
        try? DiskUse.disk(of: settings.withLockedValue { $0.dataDirectory })
    }

    var condition: NodeCondition { (try? raft.started())?.condition ?? NodeCondition() }

    var host: any ShardHost {
        get throws {
            if let shards = try raft.started().shards { return shards }
            throw RaftError(.stopped, "node \(raft.nodeID) isn't running; use another node")
        }
    }

    var files: any RaftFilesHost { get throws { try raft.started().files() } }

    var scrub: ScrubSettings {
        settings.withLockedValue {
            ScrubSettings(bytesPerSecond: $0.scrubBytesPerSecond, interval: $0.scrubInterval)
        }
    }

    func initialShardCount(for founders: RaftMembership) -> Int {
        ShardPool.defaultCount(for: founders)
    }

    func secureCopies(regained: ShardSet) async throws {
        try await RootSnapshots(host).make(forgettingMissesOf: regained)
    }

    func restart(after error: RaftError) async { await raft.restart(after: error) }
}
