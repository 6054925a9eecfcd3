/// The actions that a core requests from its driver.
///
/// Pass the same value to every call of `RaftCore.takeOutput(into:)` to reuse its arrays. The
/// actions of one output can start concurrently and in any order, unless a property's documentation
/// states otherwise.
public struct RaftOutput: Sendable {
    /// Writes to make durable; once they are, the driver calls `RaftCore.persisted(sequence:through:now:)`.
    public var persist: RaftPersist?
    /// Messages that can be sent immediately.
    public var messages: [RaftMessage] = []
    /// Messages that can be sent only once every `persist` so far, including this output's, is
    /// durable: granted votes, vote requests and append acknowledgments.
    public var messagesAfterPersist: [RaftMessage] = []
    /// Entries to send to peers. They can be sent before they are durable locally, so that the
    /// leader writes to its disk in parallel with replication (Raft thesis, section 10.2.1).
    public var sends: [RaftSend] = []
    /// The no-op entry that starts a leader's term, for which the driver stores an empty payload.
    /// It is part of `persist.append`. Proposals are rejected until it has been drained.
    public var leaderNoop: (index: RaftIndex, term: RaftTerm)?
    /// The final membership of a change, which the leader has appended to its log. The driver
    /// stores the entry's payload. It is part of `persist.append`, and follows all earlier
    /// proposals.
    public var membership: RaftMembershipEntry?
    /// The new commit index, if it advanced. Entries up to it can be applied even if they are not
    /// yet durable locally, because they are durable on a majority.
    public var commitIndex: RaftIndex?
    /// Reads that can be served once the state machine has applied `index` (thesis, section 6.4). A
    /// context can appear twice if the network duplicated a response.
    public var readStates: [(context: UInt64, index: RaftIndex)] = []
    /// Reads that failed because there is no leader, or the leader lost its quorum. They can be
    /// retried.
    public var readFailures: [UInt64] = []
    /// A snapshot to pull from `from`. The driver must respond with
    /// `snapshotInstalled(index:term:now:)` or `snapshotInstallFailed(now:)`. Until then, the node
    /// neither accepts entries nor campaigns.
    public var snapshotInstall: (from: RaftNodeID, index: RaftIndex, term: RaftTerm)?
    /// Role, term and leader, when any of them changed.
    public var roleChange: (role: RaftRole, term: RaftTerm, leader: RaftNodeID?)?

    /// Creates an empty output.
    public init() {}

    /// Whether there is nothing to do.
    public var isEmpty: Bool {
        persist == nil && messages.isEmpty && messagesAfterPersist.isEmpty && sends.isEmpty
            && leaderNoop == nil && membership == nil && commitIndex == nil && readStates.isEmpty
            && readFailures.isEmpty && snapshotInstall == nil && roleChange == nil
    }

    /// Empties the output.
    public mutating func removeAll(keepingCapacity: Bool = true) {
        persist = nil
        messages.removeAll(keepingCapacity: keepingCapacity)
        messagesAfterPersist.removeAll(keepingCapacity: keepingCapacity)
        sends.removeAll(keepingCapacity: keepingCapacity)
        leaderNoop = nil
        membership = nil
        commitIndex = nil
        readStates.removeAll(keepingCapacity: keepingCapacity)
        readFailures.removeAll(keepingCapacity: keepingCapacity)
        snapshotInstall = nil
        roleChange = nil
    }
}
