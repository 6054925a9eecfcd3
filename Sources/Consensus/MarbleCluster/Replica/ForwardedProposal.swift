internal import MarbleFlight
internal import MarbleRaft
internal import NIOCore

/// A proposal that a node hands to the leader, by the action `raft.propose` (`docs/formats/raft-wire.md`).
enum ForwardedProposal {
    static let action = "raft.propose"

    /// The answer: 0, index and term (8 bytes each) and the outcome; or 1, the length of an error's code, the code, and its
    /// message.
    static func answer(_ result: Result<RaftProposalResult, RaftError>) -> ByteBuffer {
        var bytes = ByteBuffer()
        switch result {
        case .success(let result):
            bytes.writeMultipleIntegers(UInt8(0), result.index, result.term)
            bytes.writeImmutableBuffer(result.outcome)
        case .failure(let error):
            bytes.writeMultipleIntegers(UInt8(1), UInt8(error.code.rawValue.utf8.count))
            bytes.writeString(error.code.rawValue + error.message)
        }
        return bytes
    }

    /// The state machine's outcome, as a leader has answered.
    static func outcome(_ answer: ByteBuffer?) throws(RaftError) -> ByteBuffer {
        var bytes = answer ?? ByteBuffer()
        let kind = bytes.readInteger(as: UInt8.self)
        if kind == 0, bytes.readMultipleIntegers(as: (UInt64, UInt64).self) != nil { return bytes }
        if kind == 1, let count = bytes.readInteger(as: UInt8.self),
            let name = bytes.readString(length: Int(count)),
            let code = RaftError.Code(rawValue: name)
        {
            throw RaftError(code, String(buffer: bytes))
        }
        throw RaftError(
            .outcomeUnknown,
            "the leader's response to a proposal can't be decoded; run the same version on all nodes"
        )
    }
}
