/// Writes the queries for the buckets that a cleanup may have changed after they froze (`docs/internals/view-rollups.md`).
///
/// A bucket is *doubtful* for a change if it was open at the change's origin, and frozen at its commit. Each query returns
/// `LateSQL.bounds`, and all times are in microseconds since 1970.
package struct CleanupSQL {
    private let run: PlanRun
    private let freeze: Freeze
    /// A bucket must have been frozen for this long.
    private let grace: Int64

    private var plan: ViewPlan { run.sql.plan }

    /// Nil unless the view is a rollup.
    package init?(_ run: PlanRun, graceMicroseconds: Int64) {
        guard let freeze = run.sql.plan.freeze else { return nil }
        (self.run, self.freeze, grace) = (run, freeze, graceMicroseconds)
    }

    /// The commits among a view's changes that may hide rows from a rollup behind it.
    ///
    /// - Parameters:
    ///   - changes: its last two columns are the time and the weight.
    ///   - overdue: a commit counts if it leaves fewer rows, and has one of these times.
    ///   - lifetime: any commit counts if it removes a row that the changes have added so long before.
    package static func cleanups(
        among changes: PlanRun.Table, overdue: (after: Int64, through: Int64), lifetime: Int64
    ) -> String {
        let time = #"epoch_us("marble:time")"#
        let values = ["0"] + changes.columns.dropLast(2).map(\.quotedName)
        let shrinking = """
            SELECT \(time) AS marble_t FROM \(changes.name) GROUP BY "marble:time" \
            HAVING sum("marble:weight") < 0 AND marble_t > \(overdue.after) AND marble_t <= \(overdue.through)
            """
        let transient = """
            SELECT max(\(time)) FILTER ("marble:weight" < 0) AS marble_t FROM \(changes.name) GROUP BY hash(\(values.list)) \
            HAVING marble_t - min(\(time)) FILTER ("marble:weight" > 0) > \(lifetime)
            """
        return LateSQL.bounds(
            of: [shrinking, transient].map {
                "SELECT marble_t AS marble_low, marble_t AS marble_high FROM (\($0))"
            })
    }

    /// All buckets that froze between two times.
    package func buckets(frozenFrom start: Int64, to end: Int64) -> String {
        let starts = ["\(start)", "\(end) - \(grace)"].map { self.start(of: open(at: $0)) }
        return LateSQL.bounds(of: [
            """
            SELECT * FROM (SELECT \(starts[0]) AS marble_low, \(starts[1]) - 1 AS marble_high) \
            WHERE marble_low <= marble_high
            """
        ])
    }

    /// The doubtful buckets in which a commit leaves fewer rows.
    ///
    /// - Parameter changes: has the source's time column, `"marble:time"`, `"marble:committed"` and `"marble:weight"`.
    package func shrunkBuckets(among changes: String) -> String {
        let bucket = "(\(freeze.sourceBucket))"
        return LateSQL.bounds(of: [
            """
            SELECT \(LateSQL(freeze: freeze, plan: plan).times) FROM \(changes) \
            WHERE \(bucket) >= \(openAtOrigin) AND \(bucket) < \(openAtCommit) \
            GROUP BY \(bucket), "marble:committed" HAVING sum("marble:weight") < 0
            """
        ])
    }

    /// The buckets of a table that are doubtful for a truncation, which has the weight 0 among the changes.
    package func truncatedBuckets(of table: PlanRun.Table, among changes: String) -> String {
        let bucket = plan[plan.root].columns[freeze.outputPosition]
        return truncatedBuckets(
            counting: "SELECT \(bucket) AS b, -1 AS n FROM (\(run.stored(in: table)))",
            among: changes)
    }

    /// Those of them for which the source has fewer rows than the first stage has counted; nil if no stage counts by bucket.
    package func depletedBuckets(among changes: String, at time: Int64) -> String? {
        guard let stage = plan.stages.first, let key = freeze.bucket(inStage: stage, of: plan)
        else {
            return nil
        }
        var sql = run.sql
        sql.clock = OperatorSQL.clock(at: time)
        var count = "1"
        if case .aggregate(_, _, let states) = plan[stage].kind { count = states[0].column }
        let counts = [
            "SELECT \(key) AS b, -\(count) AS n FROM \(sql.relation(sql.table(of: stage)))",
            "SELECT \(key) AS b, 1 AS n FROM (\(sql.rows(of: plan[stage].inputs[0])))",
        ]
        return truncatedBuckets(counting: counts.unionAll, among: changes)
    }

    private func truncatedBuckets(counting counts: String, among changes: String) -> String {
        LateSQL.bounds(of: [
            """
            SELECT \(start(of: "b")) AS marble_low, \(start(of: "b")) AS marble_high \
            FROM (SELECT b FROM (\(counts)) GROUP BY b HAVING sum(n) < 0) \
            JOIN (SELECT DISTINCT \(openAtOrigin) AS marble_from, \(openAtCommit) AS marble_to \
            FROM \(changes) WHERE "marble:weight" = 0) ON b >= marble_from AND b < marble_to
            """
        ])
    }

    private var openAtOrigin: String { open(at: #"epoch_us("marble:time")"#) }
    private var openAtCommit: String { open(at: #"epoch_us("marble:committed") - \#(grace)"#) }

    private func open(at time: String) -> String {
        "(\(freeze.firstOpenBucket(at: time, in: plan)))"
    }

    private func start(of bucket: String) -> String {
        "TRY(epoch_us(CAST(\(bucket) AS \(plan.type(of: freeze.column)))))"
    }
}
