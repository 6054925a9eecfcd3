internal import MarbleEnvironment
internal import MarbleRaft
internal import NIOCore

/// The log and the snapshots of a running server.
private struct RunningFiles: RaftFilesHost {
    let server: RaftServer
    let running: RaftServer.Running

    var fileSystem: any FileSystem { server.fileSystem }
    var dataDirectory: String { server.dataDirectory }

    func logSegments() async throws -> [DurableRaftLog.Segment] {
        try await running.group.log.read { ($0 as? DurableRaftLog)?.segments ?? [] }
    }

    func evacuateLog(through number: UInt64) async throws -> Bool {
        try await running.group.log.read {
            try ($0 as? DurableRaftLog)?.evacuate(through: number) ?? true
        }
    }

    func abandonLog(_ damage: RaftError) async { await server.restart(after: damage) }

    func withGroup<Value: Sendable>(
        of shard: Int?,
        _ body: @escaping @Sendable (RaftDriver, SnapshotStore, RaftInstant) -> Value
    ) async throws -> Value {
        try await running.group.eventLoop.submit {
            let id: RaftGroupID = shard.map(ShardPool.groupID) ?? RaftServer.groupID
            guard let group = running.peers.group(id), !group.isStopped, let driver = group.driver
            else {
                throw RaftGroup.notRunning
            }
            defer { group.flush() }
            return body(driver, group.snapshots, RaftGroup.now())
        }.get()
    }
}

extension RaftServer {
    package func files() throws -> any RaftFilesHost {
        guard let running else { throw RaftGroup.notRunning }
        return RunningFiles(server: self, running: running)
    }

    /// Makes the log's compactions durable, which otherwise wait for the next entry, and deletes their segments.
    package func syncLog() async throws {
        guard let running else { throw RaftGroup.notRunning }
        try await running.group.log.read { try $0.sync() }
    }
}
