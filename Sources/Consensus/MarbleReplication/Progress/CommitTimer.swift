internal import MarbleRaft

/// Estimates from samples how long the quorum takes to commit an entry.
///
/// A follower whose window is full, or that installs a snapshot, hears of no commits until its own disk responds. That delay isn't
/// the quorum's.
struct CommitTimer: Sendable {
    private(set) var longestWait: Duration = .zero
    /// The entry that is being timed.
    private var probe: (index: RaftIndex, wait: Duration, hasOutlastedWrite: Bool)?
    private var lastIndex: RaftIndex = 0

    mutating func observe(_ sample: StallDetector.Sample, after elapsed: Duration) {
        defer { lastIndex = sample.lastIndex }
        guard !sample.isInstalling else { return probe = nil }
        if let (index, wait, _) = probe {
            guard sample.commitIndex >= min(index, sample.lastIndex) else {
                probe?.wait += elapsed
                return
            }
            longestWait = max(longestWait, wait * uncommittedShare(in: sample))
        }
        probe = (sample.lastIndex, .zero, false)
    }

    /// The leader answers a completed write with its commit index, so a wait that outlasts two writes is the quorum's.
    mutating func writeCompleted() {
        guard let (_, wait, hasOutlastedWrite) = probe, wait > .zero else { return }
        if hasOutlastedWrite { longestWait = max(longestWait, wait) }
        probe?.hasOutlastedWrite = true
    }

    mutating func resetLongestWait() { longestWait = .zero }

    /// Of the entries that have just arrived. If the leader held them back during a wait, the quorum needs this share of that time.
    private func uncommittedShare(in sample: StallDetector.Sample) -> Double {
        guard sample.commitIndex > lastIndex, sample.lastIndex >= sample.commitIndex else {
            return 1
        }
        return Double(sample.lastIndex - sample.commitIndex) / Double(sample.lastIndex - lastIndex)
    }
}
