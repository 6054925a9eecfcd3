import Foundation

/// Finds how much longer a rollup's bucket can last than its minimum retention assumes.
///
/// When the clocks go back, `date_trunc` gives both occurrences of the repeated hour one bucket. Stored definitions lack that hour,
/// and the logs of earlier releases depend on their minimum, so the leader delays expiry instead.
enum BucketOverrun {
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

    /// For the buckets that freeze within a day of a time, or, without a time, for those of any year.
    static func of(_ view: MaterializedView, at time: CommitTime?) -> Duration {
        guard let secondsMin = view.freeze?.retentionSecondsMin, view.plan.contains("timeZone"),
            let program = try? JSONDecoder().decode(Program.self, from: Data(view.plan.utf8)),
            let zone = program.timeZone, let type = program.plan.types[program.plan.freeze.column],
            type.contains("ZONE") || type.contains("TZ")
        else { return .zero }
        let freeze = program.plan.freeze
        let start = time.map { Double($0.microseconds) / 1e6 - secondsMin }
        let shift = shiftSeconds(
            in: zone,
            between: start.map { ($0 - daySeconds, $0 + freeze.bucketSeconds + daySeconds) }
                ?? seasonSeconds)
        // The minimum for a day or more already has an additional hour.
        guard freeze.bucketSeconds < daySeconds else { return .seconds(max(shift - 3600, 0)) }
        let isLocalHour =
            freeze.bucketSeconds == 3600 && freeze.bucket.lowercased().contains("trunc")
        return isLocalHour ? .seconds(shift) : .zero
    }

    /// By how much a zone's offsets differ at two times. A zone that only DuckDB knows is presumed to change by an hour.
    private static func shiftSeconds(in name: String, between times: (Double, Double)) -> Int {
        guard let zone = TimeZone(identifier: name) else { return 3600 }
        let earlier = zone.secondsFromGMT(for: Date(timeIntervalSince1970: times.0))
        return abs(earlier - zone.secondsFromGMT(for: Date(timeIntervalSince1970: times.1)))
    }
}
