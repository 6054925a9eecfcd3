extension RaftCore {
    /// Reports the position of the restored state machine: the durable snapshot is at
    /// `snapshotIndex`, and all entries up to `appliedIndex` are committed and applied.
    ///
    /// Call this method before any other input. It is required if the log retains entries before
    /// the snapshot for members that lag slightly. Traps if the log does not extend that far.
    public mutating func restored(snapshotIndex: RaftIndex, appliedIndex: RaftIndex) {
        guard let term = log.term(at: snapshotIndex), appliedIndex >= snapshotIndex,
            appliedIndex <= lastIndex
        else {
            preconditionFailure(
                "restored \(snapshotIndex)/\(appliedIndex) with a log of \(firstIndex) to \(lastIndex)"
            )
        }
        guard appliedIndex > commitIndex else { return }
        self.snapshotIndex = snapshotIndex
        snapshotTerm = term
        commitIndex = appliedIndex
        self.appliedIndex = appliedIndex
        verifiedIndex = appliedIndex
        reportedCommitIndex = appliedIndex
    }
}
