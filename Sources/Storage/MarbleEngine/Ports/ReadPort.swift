package import MarbleDB

/// The streamed reads between engines. `docs/formats` specifies their requests and messages.
package enum PeerRead: String, Sendable, CaseIterable {
    /// A `PeerTicket`. The raw value is the header that marks the call; the others begin a ticket, before a slash and the request.
    case shards = "marble-shard-read"
    case changes = "marble.changes"
    case journal = "marble.journal"
    case sections = "marble.backup_sections"
    case pieces = "marble.pieces"
    case round = "marble.round"
}

/// The messages that another node sends. Flow control bounds how many are buffered. Releasing the source cancels the read.
package protocol MessageSource: Sendable {
    /// Nil at the end.
    func next() async throws(EngineError) -> StreamMessage?
}

/// Receives the answer to a read, for a client or another node.
package protocol MessageSink: Sendable {
    /// Nil if the read may use any amount of memory.
    var allowance: (any ReadAllowance)? { get }

    /// Waits while the receiver is behind.
    ///
    /// - Parameter isFollowed: whether the next message or the end comes at once, so that both can be sent together.
    func write(_ message: StreamMessage, isFollowed: Bool) async throws
}

/// The memory that a read may use while it waits for its receiver.
package protocol ReadAllowance: Sendable {
    /// The most that a subscriber reserves for the changes that it holds. A refusal of more would stop it for good.
    var changeByteCountMax: Int { get }
    /// Returns the size of the batches to produce, which is smaller than the wanted one if memory is scarce.
    func plan(batchByteCount: Int) -> Int
    /// Reserves batches of a size, and what their producer holds. After false, call `wait` or throw `refusal()`.
    func tryHold(batchByteCount: Int, besides heldByteCount: Int) -> Bool
    /// Waits for what `tryHold` couldn't reserve. The read must not keep that memory meanwhile.
    func wait() async throws
    func refusal() -> any Error
    /// Returns the memory of a read that has nothing to send, once its messages have left.
    func rest() async throws
    /// Reserves the changes of an entry once for all their subscribers, until the last one has released the result.
    func share(entry index: UInt64, of table: String, byteCount: Int) async throws -> any Sendable
    func makeLease() -> MemoryLease
}

extension ReadAllowance {
    /// Reserves memory that the read can't give up while it would wait.
    func hold(besides heldByteCount: Int) throws {
        guard tryHold(batchByteCount: 0, besides: heldByteCount) else { throw refusal() }
    }
}

extension MessageSink {
    package var allowance: (any ReadAllowance)? { nil }

    func write(_ message: StreamMessage) async throws {
        try await write(message, isFollowed: false)
    }
    func gather(_ message: StreamMessage) async throws {
        try await write(message, isFollowed: true)
    }
}
