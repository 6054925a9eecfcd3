internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import NIOCore

/// Keeps the messages that a node sends while it runs.
final class CollectingSink: MessageSink, @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    let node: SimulatedCluster.Node
    private(set) var messages: [StreamMessage] = []

    init(_ node: SimulatedCluster.Node) { self.node = node }

    func write(_ message: StreamMessage, isFollowed: Bool) async throws {
        guard node.isRunning, !Task.isCancelled else { throw CancellationError() }
        messages.append(message)
    }

    /// The messages after the schema.
    func batches() throws -> [(rows: ArrowRecordBatch, message: StreamMessage)] {
        guard let first = messages.first else { return [] }
        guard
            case .schema(let schema) = try ArrowIPC.decodeMessage(
                header: ArrowBuffer(Array(first.header.readableBytesView)))
        else {
            throw EngineError(.internal, "the answer doesn't begin with a schema")
        }
        return try messages.dropFirst().map { (try $0.batch(of: schema), $0) }
    }
}
