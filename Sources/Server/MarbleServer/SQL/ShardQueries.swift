internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleSQLService
internal import NIOCore

/// Gives the engine the node's SQL process, for other nodes' queries on its shards.
struct ShardQueries: ShardQueryPort {
    let runner: HolderQueryRunner

    func run(
        _ statement: ByteBuffer, on request: ScanRequest, in state: DatabaseState,
        _ send: (StreamMessage) async throws -> Void
    ) async throws {
        try await runner.run(statement, on: request, in: state) {
            try await send(StreamMessage($0))
        }
    }
}
