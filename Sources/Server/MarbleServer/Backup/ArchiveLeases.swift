internal import Foundation
internal import MarbleRaft

/// The archivers that have reported to this node.
struct ArchiveLeases {
    struct Report {
        /// Where the archive is stored, as its archiver names it.
        var location: String
        /// The last entry that is durable in the archive.
        var index: RaftIndex
        /// How far the archive was behind the cluster at `time`.
        var lagSeconds: Double
        var missingCount: UInt64
        var time: ContinuousClock.Instant
    }

    /// A report in the file `archive-leases.json`.
    struct SavedReport: Codable {
        var location: String
        var index: RaftIndex
        var lagSeconds: Double
        var missingEntries: UInt64
        var unixTime: Double
    }

    /// How long the log is retained after a report, which covers a restart of the archiver.
    static let duration = Duration.seconds(300)
    static let countMax = 16
    /// How long a silent archiver stays in the metrics, where its growing lag raises the alert.
    private static let memory = Duration.seconds(7 * 24 * 60 * 60)
    /// A saved index that is this old only retains a few more entries after a restart.
    private static let saveInterval = Duration.seconds(30)

    /// By the archive's ID.
    private var reports: [String: Report] = [:]
    /// When the saved reports were loaded. Archivers cannot renew their leases while the node is down, so all leases begin again.
    private var loadTime: ContinuousClock.Instant?
    /// `nil` if the reports have changed in a way that must be saved at once.
    private var saveTime: ContinuousClock.Instant?

    init() {}

    init(_ saved: [String: SavedReport], now: ContinuousClock.Instant, date: Date) {
        loadTime = now
        for (id, report) in saved.prefix(Self.countMax) {
            let age = max(date.timeIntervalSince1970 - report.unixTime, 0)
            guard age < Self.memory / .seconds(1) else { continue }
            reports[id] = Report(
                location: report.location, index: report.index, lagSeconds: report.lagSeconds,
                missingCount: report.missingEntries, time: now - .seconds(age))
        }
    }

    /// Returns false if `countMax` other archivers hold a lease.
    mutating func renew(_ id: String, with report: Report) -> Bool {
        if reports[id] == nil, reports.count == Self.countMax {
            guard let oldest = reports.min(by: { $0.value.time < $1.value.time }),
                report.time - oldest.value.time >= Self.duration
            else { return false }
            reports[oldest.key] = nil
        }
        if reports[id]?.missingCount != report.missingCount { saveTime = nil }
        reports[id] = report
        return true
    }

    /// The reports to write to disk; `nil` if the last ones are recent enough.
    mutating func takeUnsaved(now: ContinuousClock.Instant, date: Date) -> [String: SavedReport]? {
        if let saveTime, now - saveTime < Self.saveInterval { return nil }
        saveTime = now
        return recentReports(now: now).mapValues { report in
            SavedReport(
                location: report.location, index: report.index, lagSeconds: report.lagSeconds,
                missingEntries: report.missingCount,
                unixTime: date.timeIntervalSince1970 - (now - report.time) / .seconds(1))
        }
    }

    /// The oldest entry that an archiver needs. Each compares its last entry with the cluster's, so that one is included.
    func retainedIndex(now: ContinuousClock.Instant) -> RaftIndex? {
        reports.values.filter { now - max($0.time, loadTime ?? $0.time) < Self.duration }
            .map(\.index).min()
    }

    func recentReports(now: ContinuousClock.Instant) -> [String: Report] {
        reports.filter { now - $0.value.time < Self.memory }
    }
}
