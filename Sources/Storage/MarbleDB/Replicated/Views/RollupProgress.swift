import MarbleArrow

/// The part of a rollup's position that concerns its frozen buckets. All times are in microseconds since 1970.
package struct RollupProgress: Codable, Sendable, Equatable {
    private enum CodingKeys: String, CodingKey {
        case lateRows = "lateRows"
        case loggedMicroseconds = "loggedMicroseconds"
        case cutoffMicroseconds = "cutoffMicroseconds"
        case prunedMicroseconds = "prunedMicroseconds"
        case census = "census"
    }

    /// Rows that were written to frozen buckets, and that no recomputation has covered since.
    package struct LateRows: Codable, Sendable, Equatable {
        private enum CodingKeys: String, CodingKey {
            case start = "start"
            case end = "end"
            case microseconds = "microseconds"
        }

        /// The range of their time column, in whole seconds. It excludes its end.
        package var start: Int64
        package var end: Int64
        /// When a refresh last ignored such a row.
        var microseconds: Int64

        /// The clause of `REFRESH MATERIALIZED VIEW` that covers them.
        package var rangeText: String {
            "FROM '\(CommitTime(microseconds: start).text)' TO '\(CommitTime(microseconds: end).text)'"
        }
    }

    private var lateRows: LateRows?
    /// When late rows were last logged.
    private var loggedMicroseconds: Int64?
    /// Rows of the source with an earlier time have expired, even if its retention is longer now.
    package private(set) var cutoffMicroseconds: Int64?
    /// The stages lack the groups that were frozen at this time.
    package var prunedMicroseconds: Int64?
    /// Counts and checksums of the source's rows at the last build (`docs/formats/views.md`).
    package var census: [[Int64]]?

    /// The years 1 to 9999.
    package static let times: ClosedRange<Int64> = -62_135_596_800_000_000...253_402_300_799_000_000
    private static let reportDuration: Duration = .seconds(86_400)
    private static let logInterval: Duration = .seconds(600)

    package init() {}

    /// Nil once the rollup has ignored no row for a day.
    package func lateRows(at now: CommitTime) -> LateRows? {
        lateRows.flatMap {
            $0.microseconds > now.rewound(by: Self.reportDuration).microseconds ? $0 : nil
        }
    }

    /// Records late rows with some times, and returns whether a warning is due.
    package mutating func noteLateRows(_ times: ClosedRange<Int64>, at now: CommitTime) -> Bool {
        let (times, second) = (times.clamped(to: Self.times), Int64(1_000_000))
        func floored(_ time: Int64) -> Int64 { time - (time - Self.times.lowerBound) % second }
        let known = lateRows(at: now)
        lateRows = LateRows(
            start: min(floored(times.lowerBound), known?.start ?? .max),
            end: max(floored(times.upperBound) + second, known?.end ?? .min),
            microseconds: now.microseconds)
        guard loggedMicroseconds ?? .min <= now.rewound(by: Self.logInterval).microseconds else {
            return false
        }
        loggedMicroseconds = now.microseconds
        return true
    }

    /// Shrinks the range of the late rows from its ends.
    package mutating func noteRecomputation(of times: Range<Int64>) {
        guard var rows = lateRows else { return }
        if times.lowerBound <= rows.start { rows.start = max(rows.start, times.upperBound) }
        if times.upperBound >= rows.end { rows.end = min(rows.end, times.lowerBound) }
        lateRows = rows.start < rows.end ? rows : nil
    }

    package mutating func noteExpiry(before cutoff: CommitTime?) {
        if let cutoff { cutoffMicroseconds = max(cutoff.microseconds, cutoffMicroseconds ?? .min) }
    }
}

extension CommitTime {
    /// In ISO 8601, which SQL accepts for a timestamp.
    package var text: String {
        ArrowValueText.text(.int(microseconds), .timestamp(.microsecond, timezone: "UTC"))
    }
}
