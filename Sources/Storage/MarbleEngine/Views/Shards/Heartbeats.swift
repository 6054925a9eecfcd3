internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Distinguishes a busy node from a failed one.
enum Heartbeats {
    static let interval: Duration = .milliseconds(250)
    static let message: StreamMessage = StreamMessage(appMetadata: ByteBuffer(string: "{}"))

    /// Passes the messages of another node's response to `take`, without its heartbeats. Throws if that node stays silent for `patience`.
    static func read(
        _ kind: PeerRead, _ request: ByteBuffer, at peer: RaftNodeID, on node: NodeContext,
        patience: Duration,
        _ take: @escaping @Sendable (StreamMessage) throws -> Void
    ) async throws {
        let silentCount = NIOLockedValueBox(0)
        try await withThrowingTaskGroup(of: Void.self) { group in
            defer { group.cancelAll() }
            group.addTask {
                let source = try await node.peers.read(kind, request, at: peer)
                while let next = try await source.next() {
                    silentCount.withLockedValue { $0 = 0 }
                    if next.appMetadata != message.appMetadata { try take(next) }
                }
            }
            group.addTask {
                while silentCount.withLockedValue({ count in
                    count += 1
                    return count
                }) <= Int(patience / interval) {
                    try await node.runtime.sleep(for: interval)
                }
                throw EngineError(.unavailable, "the node doesn't respond")
            }
            try await group.next()
        }
    }

    /// Sends the messages that `work` emits, and heartbeats until it returns. `work` must bound what it emits.
    static func answer(
        to sink: any MessageSink, on node: NodeContext,
        _ work:
            @escaping @Sendable (_ emit: @escaping @Sendable (ShardRefreshEvent) -> Void) async ->
            Void
    ) async throws {
        // Nil stands for a heartbeat.
        let (events, continuation) = AsyncStream.makeStream(of: ShardRefreshEvent?.self)
        try await withThrowingTaskGroup(of: Void.self) { group in
            defer { group.cancelAll() }
            group.addTask {
                await work { continuation.yield($0) }
                continuation.finish()
            }
            group.addTask {
                while true {
                    try await node.runtime.sleep(for: interval)
                    continuation.yield(nil)
                }
            }
            // Results wait for a heartbeat or for the end, so that the other node wakes once for many views.
            for await event in events {
                if let event {
                    try await sink.gather(event.message())
                } else {
                    try await sink.write(message)
                }
            }
        }
    }
}
