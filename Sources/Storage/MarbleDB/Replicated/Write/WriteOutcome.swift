public import MarbleRaft
public import NIOCore

/// The result of a command, decoded from the bytes that `Database.apply` returns for its entry.
public enum WriteOutcome: Sendable {
    /// The command was applied.
    case done(WriteReceipt)
    /// The command was rejected on every node and changed nothing.
    case failed(DatabaseError)
}

/// Where in the log a command took effect.
public struct WriteReceipt: Sendable, Equatable {
    /// The entry's index. For a retried write in a session, this is the original entry's index.
    public var index: RaftIndex
    /// The entry's term. For a retried write in a session, this is the original entry's term.
    public var term: RaftTerm
    /// The number of rows written or, for a delete, the number of existing rows deleted.
    public var rowCount: Int

    /// Creates a receipt.
    public init(index: RaftIndex, term: RaftTerm, rowCount: Int) {
        self.index = index
        self.term = term
        self.rowCount = rowCount
    }
}

extension WriteOutcome {
    /// Decodes an outcome. Throws `internalError` if the bytes aren't a valid outcome.
    public init(decoding buffer: ByteBuffer) throws(DatabaseError) {
        var buffer = buffer
        self = try AppliedOutcome(reading: &buffer).outcome
    }
}
