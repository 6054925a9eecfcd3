internal import MarbleRaft
internal import MarbleReplication

/// The drivers' answers to clients, kept until the driver's call has returned.
///
/// Unchecked: a simulation has one thread, but the driver's callbacks must be `Sendable`, as they cross
/// threads in production.
final class ClientInbox: RaftProposalOwner, @unchecked Sendable {
    enum Letter {
        case applied([RaftProposalResult])
        case failed([UInt64], RaftError.Code)
        case read(ReadOperation, Result<RaftIndex, RaftError>)
    }

    private var letters: [Letter] = []

    var isEmpty: Bool { letters.isEmpty }

    func take() -> [Letter] {
        let taken = letters
        letters = []
        return taken
    }

    func proposalsApplied(_ results: [RaftProposalResult]) { letters.append(.applied(results)) }

    func proposalsFailed(_ tokens: [UInt64], _ error: RaftError) {
        letters.append(.failed(tokens, error.code))
    }

    func readEnded(_ operation: ReadOperation, _ result: Result<RaftIndex, RaftError>) {
        letters.append(.read(operation, result))
    }
}

/// A read, and what was known to be there before it began.
struct ReadOperation: Sendable {
    var client: Int
    var operation: UInt64
    var node: RaftNodeID
    var floor: RaftIndex
    /// When it began, by the history's clock.
    var start: UInt64
}
