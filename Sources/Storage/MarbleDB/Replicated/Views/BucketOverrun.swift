import Foundation

/// Finds how much longer a rollup's bucket can last than its minimum retention assumes.
///
/// When the clocks go back, `date_trunc` gives both occurrences of the repeated hour one bucket. Stored definitions lack that hour,
/// and the logs of earlier releases depend on their minimum, so the leader delays expiry instead.
struct BucketOverrun: Sendable {
    /// The members of `MaterializedView.plan` that describe the bucket (`docs/formats/views.md`).
    private struct Program: Decodable {
        let plan: Plan
        let timeZone: String?
    }

    private struct Plan: Decodable {
        let freeze: Freeze
        let types: [String: String]
    }

    private struct Freeze: Decodable {
        let column: String
        let bucket: String
        let bucketSeconds: Double
    }

    private static let daySeconds: Double = 86_400
    /// Times in January and July of 2026, in seconds since 1970.
    private static let seasonSeconds: (Double, Double) = (1_768_000_000, 1_783_500_000)

    private let freeze: Freeze
    /// Nil for a zone that only DuckDB knows.
    private let zone: TimeZone?
    private let retentionSecondsMin: Double

    /// Nil unless the view is a rollup whose buckets follow a local clock. It decodes the plan, so `MaterializedViews` keeps the result.
    init?(of view: MaterializedView) {
        guard let secondsMin = view.freeze?.retentionSecondsMin, !view.followsWatermarks,
            view.plan.contains("timeZone"),
            let program = try? JSONDecoder().decode(Program.self, from: Data(view.plan.utf8)),
            let name = program.timeZone, let type = program.plan.types[program.plan.freeze.column],
            type.contains("ZONE") || type.contains("TZ")
        else { return nil }
        freeze = program.plan.freeze
        zone = TimeZone(identifier: name)
        retentionSecondsMin = secondsMin
    }

    /// For the buckets that freeze within a day of a time, or, without a time, for those of any year.
    func duration(at time: CommitTime?) -> Duration {
        let start = time.map { Double($0.microseconds) / 1e6 - retentionSecondsMin }
        let (earlier, later) =
            start.map { ($0 - Self.daySeconds, $0 + freeze.bucketSeconds + Self.daySeconds) }
            ?? Self.seasonSeconds
        // An unknown zone is presumed to change by an hour.
        let shift = zone == nil ? 3600 : abs(offsetSeconds(at: earlier) - offsetSeconds(at: later))
        // The minimum for a day or more already has an additional hour.
        guard freeze.bucketSeconds < Self.daySeconds else { return .seconds(max(shift - 3600, 0)) }
        let isLocalHour =
            freeze.bucketSeconds == 3600 && freeze.bucket.lowercased().contains("trunc")
        return isLocalHour ? .seconds(shift) : .zero
    }

    /// How much later than the minimum retention assumes the bucket freezes whose rows expire at a time.
    ///
    /// - Parameter slack: by how much the retention exceeds the rollup's minimum.
    func remainder(at time: CommitTime, slack: Duration) -> Duration {
        let overrun = duration(at: time.rewound(by: slack))
        guard overrun > .zero else { return .zero }
        let cutoff = Double(time.rewound(by: slack).microseconds) / 1e6 - retentionSecondsMin
        let unit = min(freeze.bucketSeconds, Self.daySeconds)
        let elapsed = (cutoff + offsetSeconds(at: cutoff)).truncatingRemainder(dividingBy: unit)
        let lastSecond = cutoff - elapsed + freeze.bucketSeconds + overrun / .seconds(1) - 1
        guard offsetSeconds(at: cutoff) > offsetSeconds(at: lastSecond) else { return .zero }
        return max(overrun - .seconds(elapsed), .zero)
    }

    private func offsetSeconds(at seconds: Double) -> Double {
        Double(zone?.secondsFromGMT(for: Date(timeIntervalSince1970: seconds)) ?? 0)
    }
}
