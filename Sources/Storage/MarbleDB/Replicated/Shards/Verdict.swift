import MarbleArrow
import MarbleArrowNIO
package import NIOCore

/// What the shards of a distributed table say about a command whose outcome depends on their rows. No node has all rows, so the
/// root's leader collects the verdict first, and logs it with the command (`docs/formats/shards.md`).
package enum Verdict: Sendable {
    /// With the number of rows that the command deletes, or that its table has.
    case accepted(rowCount: Int)
    case refused(DatabaseError)

    /// The verdict of two disjoint sets of shards together.
    package func merged(with other: Verdict) -> Verdict {
        switch (self, other) {
        case (.accepted(let first), .accepted(let second)): .accepted(rowCount: first &+ second)
        case (.refused, .refused(let error)): error.isConflict ? other : self
        case (.refused, .accepted): self
        case (.accepted, .refused): other
        }
    }

    /// The row count. Throws the refusal.
    func rowCount() throws(DatabaseError) -> Int {
        switch self {
        case .accepted(let rowCount): return rowCount
        case .refused(let error): throw error
        }
    }

    /// The refusal of a command that has no verdict, although it needs one.
    static func missing(_ table: Table) -> DatabaseError {
        .tableAltered(
            "table \"\(table.name)\" was partitioned, distributed or given a UNIQUE constraint before the write was applied; write again"
        )
    }

    // MARK: Bytes

    /// An outcome whose index is the row count.
    package var encoded: ByteBuffer {
        var buffer = ByteBuffer()
        switch self {
        case .accepted(let rowCount):
            AppliedOutcome(index: UInt64(rowCount), term: 0, rowCount: 0).write(to: &buffer)
        case .refused(let error): AppliedOutcome(index: 0, term: 0, error: error).write(to: &buffer)
        }
        return buffer
    }

    package init(decoding bytes: ByteBuffer) throws(DatabaseError) {
        switch try WriteOutcome(decoding: bytes) {
        case .done(let receipt):
            // The counts of all shards are added up.
            guard receipt.index < 1 << 56 else {
                throw DatabaseError(.dataLoss, "a verdict's row count is invalid")
            }
            self = .accepted(rowCount: Int(receipt.index))
        case .failed(let error): self = .refused(error)
        }
    }

    /// A command with this verdict in front of it.
    package func attached(to command: ByteBuffer) -> ByteBuffer {
        CommandEncoder.checked(command, verdict: encoded)
    }

    /// Separates a payload into its verdict, if it has one, and its command. A commit time is skipped.
    package static func split(_ payload: ByteBuffer) throws(DatabaseError) -> (
        verdict: Verdict?, command: ByteBuffer
    ) {
        let payload: ByteBuffer = try CommitTime.split(payload).command
        guard CommandFormat.operation(of: payload) == .checked else { return (nil, payload) }
        let prefix = try CommandDecoder.prefix(of: ArrowBuffer(payload))
        let bytes: ByteBuffer = try CommandDecoder.slice(payload, prefix.header)
        // Decoding an outcome skips what it doesn't know.
        guard let verdict = try? Verdict(decoding: bytes), verdict.encoded == bytes else {
            throw DatabaseError(.dataLoss, "the command's verdict has an unknown field or value")
        }
        return (verdict, try CommandDecoder.slice(payload, prefix.body))
    }

    /// A payload without its verdict and commit time; unchanged if that is malformed.
    static func command(in payload: ByteBuffer) -> ByteBuffer {
        let operation: CommandOperation? = CommandFormat.operation(of: payload)
        guard operation == .checked || operation == .timed else { return payload }
        return (try? split(payload).command) ?? payload
    }
}
