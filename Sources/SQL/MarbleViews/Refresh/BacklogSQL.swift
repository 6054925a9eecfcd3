/// Writes the queries that judge the changes which a rollup's rebuild skips (`docs/internals/view-rollups.md`).
///
/// A bucket is *overdue* if it was open at the first of those changes, and frozen at a later one that removes rows from it.
/// All times are in microseconds since 1970.
package struct BacklogSQL {
    /// It has the source's time column, `"marble:time"` and `"marble:weight"`, which is 0 for a truncation.
    private let table: String
    /// No change has a later time, including those that the table lacks.
    private let endTime: Int64
    /// Whether the backlog has a truncation or a gap.
    let hasReset: Bool
    /// Whether the journal lacks some of the changes.
    package var hasGap: Bool = false
    /// Whether the rollup can also lack changes that precede the backlog.
    package var isStale: Bool = false
    /// A replacement can be built again after its publication, without this backlog. It therefore reports each overdue bucket.
    package var isOfReplacement: Bool = false
    /// The range that is reported so far. In a stale rollup, its buckets count as overdue.
    package var reportedTimes: Range<Int64>?

    package init(table: String, endTime: Int64, hasReset: Bool) {
        self.table = table
        self.endTime = endTime
        self.hasReset = hasReset
    }

    /// The changes before the first truncation. The later ones may only restore what the source had.
    var individualChanges: String {
        """
        (SELECT * FROM \(table) WHERE "marble:time" < \
        coalesce((SELECT min("marble:time") FROM \(table) WHERE "marble:weight" = 0), 'infinity'))
        """
    }

    /// The query for the times of all buckets that have frozen since the first change, if there is a gap. It can hide whole buckets.
    func unknownTimes(of freeze: Freeze, in plan: ViewPlan, after time: Int64) -> String {
        let starts = [time, endTime].map {
            "epoch_us(CAST(\(freeze.firstOpenBucket(at: "\($0)", in: plan)) AS \(plan.type(of: freeze.column))))"
        }
        return """
            SELECT * FROM (SELECT \(starts[0]) AS marble_low, \(starts[1]) - 1 AS marble_high) \
            WHERE \(hasGap) AND marble_low <= marble_high
            """
    }

    /// The query for the overdue buckets, as `marble_bucket`.
    ///
    /// The rollup retains its rows of a bucket with `marble_is_kept`. If a bucket may differ from that of a rollup without lag,
    /// `marble_low` and `marble_high` are the times to report.
    ///
    /// - Parameters:
    ///   - stored: the query for the bucket of each row of the rollup.
    ///   - time: that of the first change.
    func overdueBuckets(
        of freeze: Freeze, in plan: ViewPlan, source: String, stored: String, after time: Int64
    ) -> String {
        func open(at time: String) -> String { "(\(freeze.firstOpenBucket(at: time, in: plan)))" }
        var unknown = ["\(hasGap)"]
        if isStale, let times = reportedTimes {
            let ends = [times.lowerBound, times.upperBound - 1].map {
                "(\(freeze.bucket(of: "\($0)", in: plan)))"
            }
            unknown.append("b BETWEEN \(ends[0]) AND \(ends[1])")
        }
        let isUnknown = "(\(unknown.disjunction))"
        let isCandidate =
            "b >= \(open(at: "\(time)")) AND b < \(open(at: "\(endTime)"))"
        let row = "\(freeze.sourceBucket) AS b, \(freeze.sourceMicroseconds) AS t"
        // The number of a bucket's rows and the sum of their times show whether the source has restored its punctual rows.
        return """
            WITH marble_skipped AS (SELECT \(row), "marble:weight" AS w, "marble:time" AS written, \
            \(open(at: #"epoch_us("marble:time")"#)) AS first_open FROM \(table)), \
            marble_truncations AS (SELECT first_open AS emptied_from, max(written) AS emptied \
            FROM marble_skipped WHERE w = 0 GROUP BY first_open), \
            marble_items AS (SELECT * FROM (\
            SELECT b, t, w, written, if(b < first_open, 'late', 'punctual') AS kind FROM marble_skipped WHERE w <> 0 \
            UNION ALL SELECT \(row), -1, NULL, 'source' FROM \(source) \
            UNION ALL SELECT *, NULL, 0, NULL, 'stored' FROM (\(stored))) WHERE \(isCandidate)), \
            marble_terms AS (SELECT *, \
            if(kind = 'source' OR kind = 'punctual' AND (written < emptied) IS NOT TRUE, w, 0) AS surplus \
            FROM marble_items ASOF LEFT JOIN marble_truncations ON b >= emptied_from), \
            marble_overdue AS (SELECT b, min(t) AS low, max(t) AS high, bool_or(kind = 'source') AS has_rows, \
            \(isStale) OR \(isUnknown) OR bool_or(kind = 'punctual' OR emptied IS NOT NULL) AS is_behind, \
            NOT (\(isStale) OR \(isUnknown)) AND bool_and(kind <> 'stored' OR emptied IS NOT NULL) AND sum(surplus) = 0 \
            AND coalesce(sum(surplus * CAST(t AS HUGEINT)), 0) = 0 AS is_restored, \
            TRY(epoch_us(CAST(b AS \(plan.type(of: freeze.column))))) AS start \
            FROM marble_terms GROUP BY b HAVING \(isUnknown) OR bool_or(kind = 'late' AND w < 0) \
            OR b < (SELECT max(emptied_from) FROM marble_truncations)) \
            SELECT b AS marble_bucket, NOT (is_behind AND has_rows) AS marble_is_kept, \
            if(is_behind OR \(isOfReplacement), coalesce(low, start), NULL) AS marble_low, \
            if(is_behind OR \(isOfReplacement), coalesce(high, start), NULL) AS marble_high, \
            CAST(1 AS TINYINT) AS marble_w FROM marble_overdue WHERE NOT is_restored
            """
    }
}
