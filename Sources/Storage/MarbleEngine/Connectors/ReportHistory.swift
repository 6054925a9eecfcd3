internal import MarbleRaft

/// A node's own recent reports, by which it finds the nodes that have stopped reporting.
///
/// Only the time during which its own reports commit counts, so that an outage of the cluster moves no connector.
struct ReportHistory: Sendable {
    /// The entries of the reports since the last interruption, and when this node has applied them.
    private var reports: [(index: RaftIndex, time: Instant)] = []

    static let interval: Duration = .milliseconds(1500)
    private static let silenceMax: Duration = .seconds(5)

    mutating func note(report index: RaftIndex, at now: Instant) {
        if let last = reports.last {
            guard index > last.index else { return }
            if now - last.time > Self.silenceMax - Self.interval { reports = [] }
        }
        reports.append((index, now))
        reports.removeFirst(reports.lastIndex { now - $0.time >= Self.silenceMax } ?? 0)
    }

    /// Whether the node whose last report is at an entry has been silent for too long.
    func isSilent(after index: RaftIndex) -> Bool {
        guard let first = reports.first, let last = reports.last else { return false }
        return last.time - first.time >= Self.silenceMax && index < first.index
    }
}
