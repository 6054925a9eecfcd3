/// Writes the queries for the buckets that a cleanup may have changed after they froze (`docs/internals/view-rollups.md`).
///
/// All times are in microseconds since 1970. Except for `lateRemovals`, each query returns `LateSQL.bounds`.
package struct CleanupSQL {
    private let plan: ViewPlan
    private let freeze: Freeze
    /// A bucket must have been frozen for this long.
    private let grace: Int64

    /// Nil unless the view is a rollup.
    package init?(_ plan: ViewPlan, graceMicroseconds: Int64) {
        guard let freeze = plan.freeze else { return nil }
        (self.plan, self.freeze, grace) = (plan, freeze, graceMicroseconds)
    }

    /// All buckets that froze between two times.
    package func buckets(frozenFrom start: Int64, to end: Int64) -> String {
        LateSQL.bounds(of: [
            range(from: open(at: "\(start)"), to: open(at: "\(end) - \(grace)"), clauses: "")
        ])
    }

    /// The buckets that a change reaches, although they were frozen at both its commit and the source's last removal.
    ///
    /// - Parameter changes: has the source's time column, `"marble:time"`, `"marble:committed"` and `"marble:weight"`. A truncation
    ///   has the weight 0, and reaches all open buckets.
    package func doubtfulTimes(among changes: String, lastRemoval: Int64) -> String {
        let bucket = "(\(freeze.sourceBucket))"
        let first = open(at: #"epoch_us("marble:time")"#)
        let end = open(at: #"least(epoch_us("marble:committed"), \#(lastRemoval)) - \#(grace)"#)
        return LateSQL.bounds(of: [
            """
            SELECT \(LateSQL(freeze: freeze, plan: plan).times) FROM \(changes) \
            WHERE \(bucket) >= \(first) AND \(bucket) < \(end)
            """,
            range(from: first, to: end, clauses: #"FROM \#(changes) WHERE "marble:weight" = 0"#),
        ])
    }

    /// Examines the changes of a base table whose bucket was open at one time, and frozen at both their commit and the last removal.
    ///
    /// The query returns the time of the last such change, and the start and end of a period in which their buckets froze. All three are
    /// strings, and null without such a change. New rows count too, because an update can move a row into a bucket.
    ///
    /// - Parameters:
    ///   - changes: has the table's columns, and `"marble:time"`.
    ///   - time: the expression of those columns that gives the rollup's time (see `ConfinedColumns`).
    package func lateRemovals(
        among changes: String, time: String, openAt earliest: Int64, lastRemoval: Int64
    ) -> String {
        let (bucket, written) = ("(\(freeze.sourceBucket))", #""marble:written""#)
        let rows = """
            SELECT CAST(\(time) AS \(plan.type(of: freeze.column))) AS \(freeze.timeColumn.quotedName), \
            least(epoch_us("marble:time"), \(lastRemoval)) AS \(written) FROM \(changes)
            """
        let start = "\(freeze.sourceMicroseconds) + \(freeze.microseconds)"
        let frozen = "\(start) + CAST(\(freeze.bucketSeconds * 1e6) AS BIGINT)"
        // A clock change can make a bucket longer than usual.
        let end =
            "CASE WHEN \(bucket) < \(open(at: frozen)) THEN least(\(frozen) + \(grace), \(written)) ELSE \(written) END"
        return """
            SELECT CAST(max(\(written)) AS VARCHAR) AS marble_last, CAST(min(\(start)) AS VARCHAR) AS marble_start, \
            CAST(max(\(end)) AS VARCHAR) AS marble_end FROM (\(rows)) \
            WHERE \(bucket) >= \(open(at: "\(earliest)")) AND \(bucket) < \(open(at: "\(written) - \(grace)"))
            """
    }

    /// The times from the start of one bucket to the start of another.
    private func range(from first: String, to end: String, clauses: String) -> String {
        """
        SELECT * FROM (SELECT \(start(of: first)) AS marble_low, \(start(of: end)) - 1 AS marble_high \(clauses)) \
        WHERE marble_low <= marble_high
        """
    }

    private func open(at time: String) -> String {
        "(\(freeze.firstOpenBucket(at: time, in: plan)))"
    }

    private func start(of bucket: String) -> String {
        "TRY(epoch_us(CAST(\(bucket) AS \(plan.type(of: freeze.column)))))"
    }
}
