internal import MarbleRaft

/// The archivers that have reported to this node.
struct ArchiveLeases {
    struct Report {
        /// Where the archive is stored, as its archiver names it.
        var location: String
        /// The last entry that is durable in the archive.
        var index: RaftIndex
        /// How far the archive was behind the cluster at `time`.
        var lag: Duration
        var missingCount: UInt64
        var time: ContinuousClock.Instant
    }

    /// How long the log is retained after a report, which covers a restart of the archiver.
    static let duration = Duration.seconds(300)
    static let countMax = 16
    /// How long a silent archiver stays in the metrics, where its growing lag raises the alert.
    private static let memory = Duration.seconds(7 * 24 * 60 * 60)

    /// By the archive's ID.
    private var reports: [String: Report] = [:]

    /// Returns false if `countMax` other archivers hold a lease.
    mutating func renew(_ id: String, with report: Report) -> Bool {
        if reports[id] == nil, reports.count == Self.countMax {
            guard let oldest = reports.min(by: { $0.value.time < $1.value.time }),
                report.time - oldest.value.time >= Self.duration
            else { return false }
            reports[oldest.key] = nil
        }
        reports[id] = report
        return true
    }

    /// The oldest entry that an archiver needs. Each compares its last entry with the cluster's, so that one is included.
    func retainedIndex(now: ContinuousClock.Instant) -> RaftIndex? {
        reports.values.filter { now - $0.time < Self.duration }.map(\.index).min()
    }

    func recentReports(now: ContinuousClock.Instant) -> [String: Report] {
        reports.filter { now - $0.value.time < Self.memory }
    }
}
