extension RaftCore {
    /// Whether there may be output to drain. The check is cheap, and may be true although the
    /// output is empty.
    public var hasOutput: Bool {
        sendsAreDue || readRoundIsDue || mustLeaveJointMembership
            || commitIndex != reportedCommitIndex
            || !output.messages.isEmpty || !output.messagesAfterPersist.isEmpty
            || durability.hasPending(logLastIndex: lastIndex)
            || term != reportedTerm || role != reportedRole || leader != reportedLeader
            || votedFor != reportedHardState.votedFor
            || !output.readStates.isEmpty || !output.readFailures.isEmpty
            || output.snapshotInstall != nil
    }

    /// Drains all pending output into `result`, discarding its previous contents and reusing its
    /// capacity. `RaftOutput` describes what the driver must do, and in which order.
    public mutating func takeOutput(into result: inout RaftOutput) {
        leaveJointMembership()
        collectSends()
        beginReadRound()
        checkInvariants()
        result.removeAll(keepingCapacity: true)
        swap(&result, &output)
        let state = hardState
        result.persist = durability.takePersist(
            logLastIndex: lastIndex, hardState: state == reportedHardState ? nil : state)
        reportedHardState = state
        if role == .candidate, ownVoteSequence == nil { ownVoteSequence = result.persist?.sequence }
        if commitIndex != reportedCommitIndex {
            reportedCommitIndex = commitIndex
            result.commitIndex = commitIndex
        }
        if role != reportedRole || term != reportedTerm || leader != reportedLeader {
            reportedRole = role
            reportedTerm = term
            reportedLeader = leader
            result.roleChange = (role, term, leader)
        }
        hasDrainedVoteRequests = true
    }
}
