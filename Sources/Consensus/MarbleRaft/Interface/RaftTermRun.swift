/// Consecutive entries with the same term, from `firstIndex` to the start of the next run or the
/// end of the described range.
public struct RaftTermRun: Equatable, Sendable {
    /// The first entry of the run.
    public var firstIndex: RaftIndex
    /// The term of all entries of the run.
    public var term: RaftTerm

    /// Creates a run.
    public init(firstIndex: RaftIndex, term: RaftTerm) {
        self.firstIndex = firstIndex
        self.term = term
    }
}
