internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Lets an engine scrub the log and the snapshots of a simulated node.
struct SimulatedRaftFiles: RaftFilesHost {
    let process: ShardProcess

    var fileSystem: any FileSystem { process.machine.disk }
    var dataDirectory: String { ShardProcess.directory }

    func logSegments() async throws -> [DurableRaftLog.Segment] {
        try await process.onLoop { (process.log.store as? DurableRaftLog)?.segments ?? [] }
    }

    func evacuateLog(through number: UInt64) async throws -> Bool {
        try await process.onLoop {
            try (process.log.store as? DurableRaftLog)?.evacuate(through: number) ?? true
        }
    }

    func abandonLog(_ damage: RaftError) async {
        try? await process.onLoop {
            process.root.logReports.logFailed(damage)
            process.root.takeLogReports()
        }
    }

    func withGroup<Value: Sendable>(
        of shard: Int?,
        _ body: @escaping @Sendable (RaftDriver, SnapshotStore, RaftInstant) -> Value
    ) async throws -> Value {
        try await process.onLoop {
            guard let replica = process.replica(of: shard) else { throw ShardProcess.ended }
            defer { process.flush(replica) }
            return body(replica.driver, replica.snapshots, process.now)
        }
    }
}
