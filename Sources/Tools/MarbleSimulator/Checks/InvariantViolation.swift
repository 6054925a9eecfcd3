/// An invariant that was violated: which one, and by what.
package struct InvariantViolation: Error, Sendable, CustomStringConvertible {
    package enum Invariant: String, Sendable {
        case oneLeaderATerm = "one leader per term"
        case oneVoteATerm = "one vote per term"
        case termNeverGoesBack = "term and vote survive a crash"
        case acknowledgedIsDurable = "acknowledged entries survive a crash"
        case acknowledgedIsTheLeaders = "acknowledged entries are the leader's"
        case logMatching = "log matching"
        case commitOfOwnTerm = "a leader commits by counting only entries of its term"
        case leaderCompleteness = "leader completeness"
        case stateMachineSafety = "state machine safety"
        case sameState = "same state at the same index"
        case acknowledgedIsCommitted = "acknowledged writes are committed"
        case refusedHasNoEffect = "refused writes have no effect"
        case exactlyOnce = "a proposal is committed once and answered once"
        case members = "nodes know the group's members"
        case whoMayVote = "a node votes unless it has lost durable state"
        case peersAreRecognised = "a voting node is known to its peers"
        case linearizableReads = "linearizable reads"
        case linearizableHistory = "the client history is linearizable"
        case wholeMessagesAreRead = "intact messages are decoded"
        case progress = "progress after healing"
        case loadIsHarmless = "load causes no election, retransmission or failed call"
        case callsAreAnswered = "every call is answered"
        case recovery = "a node restarts from the contents of its disk"
        case wholeBatches = "a batch is visible whole or not at all"
        case sessionOnce = "a session's batch takes effect once"
        case streamOrder = "a stream's batches are committed in order"
        case linksResolve = "a link names the piece that was parked"
        case linksAboveFloors = "no entry links at or below a floor"
        case linksOfOwnTerm = "an entry links to pieces that were parked in its term"
        case linkedEntriesStay = "linked entries are not discarded"
        case securedCopiesStay = "a secured copy survives a restart"
        case shardsSurvive = "every shard keeps a current copy"
        case damageIsRepaired = "damage is repaired without an operator"
        case writesResume = "writes resume beside a broken minority"
        case redundancyReturns = "the replicas of a broken minority are rebuilt"
        case noFalseEviction = "a node that works as well as the others keeps its replicas"
        case matchesModel = "results match the model"
        case tasksEnd = "the tasks of a stopped node end"
    }

    package var invariant: Invariant
    package var detail: String

    package var description: String { "\(invariant.rawValue): \(detail)" }
}
