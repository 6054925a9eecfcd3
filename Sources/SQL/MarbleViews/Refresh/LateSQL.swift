/// Writes the queries for the times that a rollup reports, as `marble_low` and `marble_high` in microseconds since 1970.
package struct LateSQL {
    let freeze: Freeze
    let plan: ViewPlan

    private var bucket: String { "(\(freeze.sourceBucket))" }
    private var isLate: String {
        "\(bucket) < (\(freeze.firstOpenBucket(at: #"epoch_us("marble:time")"#, in: plan)))"
    }

    /// The select list for the times of some source rows.
    var times: String {
        "min(\(freeze.sourceMicroseconds)) AS marble_low, max(\(freeze.sourceMicroseconds)) AS marble_high"
    }

    /// The query for the first and the last time of other queries, as strings.
    static func bounds(of queries: [String]) -> String {
        """
        SELECT CAST(min(marble_low) AS VARCHAR) AS marble_first, CAST(max(marble_high) AS VARCHAR) AS marble_last \
        FROM (\(queries.unionAll))
        """
    }

    /// The range that covers the results of `bounds`, and another range.
    package static func range(of texts: [[String?]], and other: ClosedRange<Int64>? = nil)
        -> ClosedRange<Int64>?
    {
        var times = texts.joined().compactMap { Int64($0 ?? "") }
        if let other { times += [other.lowerBound, other.upperBound] }
        guard let low = times.min(), let high = times.max() else { return nil }
        return low...high
    }

    package static func range(covering one: ClosedRange<Int64>?, _ other: ClosedRange<Int64>?)
        -> ClosedRange<Int64>?
    {
        guard let one, let other else { return one ?? other }
        return min(one.lowerBound, other.lowerBound)...max(one.upperBound, other.upperBound)
    }

    /// The times of the late new rows. Removed rows don't count, because frozen buckets are meant to outlive them.
    func newRows(among changes: String, expiry: UpstreamExpiry?) -> String {
        // Expiry can replace the rows of an upstream aggregate, but adds none to a bucket.
        let isUnexpired = (expiry?.addsRows == true ? expiry?.horizon : nil).map {
            "min(\(bucket)) >= (\(freeze.firstOpenBucket(at: "\($0)", in: plan)))"
        }
        return """
            SELECT \(times) FROM \(changes) WHERE \(isLate) GROUP BY \(bucket), "marble:time" \
            HAVING sum("marble:weight") > 0 OR max("marble:weight") > 0 AND \(isUnexpired ?? "true")
            """
    }

    /// The times of the buckets that a punctual change may recompute from the source, after a late change has removed rows there.
    func depletedBuckets(among changes: String) -> String {
        // An extreme is only read again after a removal.
        let readsAfterInserts = plan.operators.contains {
            switch $0.kind {
            case .aggregate(_, _, let states): states.areRecomputed
            case .window: true
            default: false
            }
        }
        return """
            SELECT \(times) FROM \(changes) GROUP BY \(bucket) HAVING bool_or(\(isLate) AND "marble:weight" < 0) \
            AND bool_or(NOT \(isLate) AND (\(readsAfterInserts) OR "marble:weight" < 0))
            """
    }
}
