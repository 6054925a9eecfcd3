package import MarbleDB

/// The streamed reads between engines. `docs/formats` specifies their requests and messages.
package enum PeerRead: String, Sendable, CaseIterable {
    /// A `PeerTicket`. The raw value is the header that marks the call; the others begin a ticket, before a slash and the request.
    case shards = "marble-shard-read"
    case changes = "marble.changes"
    case journal = "marble.journal"
    case sections = "marble.backup_sections"
    case pieces = "marble.pieces"
}

/// The messages that another node sends. Flow control bounds how many are buffered. Releasing the source cancels the read.
package protocol MessageSource: Sendable {
    /// Nil at the end.
    func next() async throws(EngineError) -> StreamMessage?
}

/// Receives the answer to a read, for a client or another node.
package protocol MessageSink: Sendable {
    /// Waits while the receiver is behind.
    ///
    /// - Parameter isFollowed: whether the next message or the end comes at once, so that both can be sent together.
    func write(_ message: StreamMessage, isFollowed: Bool) async throws
}

extension MessageSink {
    func write(_ message: StreamMessage) async throws {
        try await write(message, isFollowed: false)
    }
    func gather(_ message: StreamMessage) async throws {
        try await write(message, isFollowed: true)
    }
}
