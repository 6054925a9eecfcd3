public import MarbleRaft
public import NIOCore

/// The result of a proposal: its position in the log and the state machine's outcome.
public struct RaftProposalResult: Sendable {
    /// Tells the proposer which of its proposals this is; see `RaftProposalOwner`.
    package var token: UInt64
    /// The entry's index in the group's log.
    public var index: RaftIndex
    /// The term in which the entry was proposed.
    public var term: RaftTerm
    /// The state machine's outcome for the entry.
    public var outcome: ByteBuffer

    package init(token: UInt64, index: RaftIndex, term: RaftTerm, outcome: ByteBuffer) {
        self.token = token
        self.index = index
        self.term = term
        self.outcome = outcome
    }
}

/// Proposals of which each takes effect only if those before it were accepted: once one is refused, or
/// another term begins, no further ones are accepted.
///
/// Touched by the group alone, on its event loop.
package final class RaftProposalSequence: @unchecked Sendable {
    private var term: RaftTerm?
    private var isBroken = false

    /// - Parameter term: the only term in which its proposals are accepted; nil for the term of the first one.
    package init(term: RaftTerm? = nil) { self.term = term }

    /// Whether the sequence may go on in a term.
    func isOpen(in term: RaftTerm) -> Bool {
        !isBroken && (self.term ?? term) == term
    }

    func taken(in term: RaftTerm) {
        self.term = term
    }

    func refused() {
        isBroken = true
    }
}

/// Whoever proposes in bulk and wants the outcomes in bulk. Both methods are called on the group's event
/// loop; only when the node isn't running, `proposalsFailed` is called on another thread.
/// Each token is answered exactly once.
package protocol RaftProposalOwner: AnyObject, Sendable {
    /// Committed and applied on this node, in log order.
    func proposalsApplied(_ results: [RaftProposalResult])
    /// Not taken, or lost; the error's code says whether the outcome is known.
    func proposalsFailed(_ tokens: [UInt64], _ error: RaftError)
}
