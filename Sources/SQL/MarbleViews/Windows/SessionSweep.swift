/// Decides which changes of one key are late for its sessions. All times are in microseconds.
///
/// A change behind the watermark counts if it is within an open session. A new row also counts if its own session would be open, and
/// would not extend a closed one.
struct SessionSweep {
    /// Rows of one commit that have the same time, or new punctual rows of one `Session.cell`.
    struct Change {
        var index: UInt64
        /// Sessions that end before it are closed for this commit.
        var watermark: Int64
        var times: ClosedRange<Int64>
        /// The number of new rows, minus that of removed ones.
        var balance: Int
        var hasRemovals: Bool
        var label: Int64
    }

    private let gap: Int64
    /// From each start to its end, ascending and apart.
    private var sessions: [ClosedRange<Int64>] = []
    /// The labels of the late changes.
    private(set) var late: [(index: UInt64, label: Int64)] = []
    /// The first commit that can't be judged, because a removal may have divided a session before it.
    private(set) var cut: WindowCut?

    /// - Parameter changes: in the order of their commits.
    init(gap: Int64, stored: [ClosedRange<Int64>], changes: [Change]) {
        self.gap = gap
        for session in stored.sorted(by: { $0.lowerBound < $1.lowerBound }) { add(session) }
        var (rest, mayBeDivided) = (changes[...], false)
        while let first = rest.first {
            let commit = rest.prefix { $0.index == first.index }
            rest = rest[commit.endIndex...]
            if mayBeDivided, commit.contains(where: { $0.times.lowerBound < $0.watermark }) {
                cut = WindowCut(index: first.index, watermark: first.watermark)
                return
            }
            // All changes of a commit are judged by the sessions before it.
            for (change, counts) in zip(commit, commit.map(counts)) {
                if !counts {
                    late.append((change.index, change.label))
                } else if change.balance < 0 {
                    mayBeDivided = true
                } else {
                    add(change.times.lowerBound...min(change.times.upperBound, .max - gap) + gap)
                }
            }
        }
    }

    private func counts(_ change: Change) -> Bool {
        let time = change.times.lowerBound
        guard time < change.watermark else { return true }
        // Closed sessions precede the open ones, so the first that reaches the time decides.
        let next = sessions[firstIndex(reaching: time)...].first
        if let next, next.upperBound < change.watermark { return false }
        return next?.contains(time) == true || !change.hasRemovals && time + gap >= change.watermark
    }

    private func firstIndex(reaching time: Int64) -> Int {
        var (low, high) = (0, sessions.count)
        while low < high {
            let middle = (low + high) / 2
            if sessions[middle].upperBound < time { low = middle + 1 } else { high = middle }
        }
        return low
    }

    private mutating func add(_ range: ClosedRange<Int64>) {
        let touched = sessions[firstIndex(reaching: range.lowerBound)...].prefix {
            $0.lowerBound <= range.upperBound
        }
        let start = min(range.lowerBound, touched.first?.lowerBound ?? .max)
        sessions.replaceSubrange(
            touched.indices, with: [start...max(range.upperBound, touched.last?.upperBound ?? .min)]
        )
    }
}
