/// Writes the queries that let the repair of a bad row count, although a rollup's bucket has frozen since the row was written
/// (`docs/internals/view-rollups.md`).
///
/// A bucket is *unfinished* if one refresh has both punctual and late changes for it. The rollup has then ignored none of the
/// bucket's changes so far, so its stages can still accept the late ones.
package struct RepairSQL {
    private let plan: ViewPlan
    private let freeze: Freeze
    private let changes: PlanRun.Table

    /// Nil unless the plan is that of a rollup.
    ///
    /// - Parameter changes: the changes of the source, whose last two columns are the time and the weight.
    package init?(_ plan: ViewPlan, changes: PlanRun.Table) {
        guard let freeze = plan.freeze else { return nil }
        self.plan = plan
        self.freeze = freeze
        self.changes = changes
    }

    /// The query for the number of unfinished buckets.
    package var bucketCount: String {
        "SELECT CAST(count(*) AS VARCHAR) AS marble_text FROM (\(unfinishedBuckets))"
    }

    /// The query for all changes, in which those that repair a bucket have a punctual time.
    ///
    /// The removal of a bad row is always a repair. So are the other changes of its bucket, unless they reduce the number of rows,
    /// as a cleanup does.
    ///
    /// - Parameter buckets: the numbers of the unfinished buckets that accept all changes, counted from 0.
    package func retimed(reopening buckets: [Range<Int>]) -> String {
        let tests =
            [#""marble:has bad" AND ("marble:bad" OR "marble:growth" >= 0)"#]
            + buckets.map {
                #""marble:number" BETWEEN \#($0.lowerBound) AND \#($0.upperBound - 1)"#
            }
        return """
            SELECT \(changes.columns.dropLast(2).map(\.quotedName).list), \
            CASE WHEN \(tests.disjunction) THEN "marble:first" ELSE "marble:time" END AS "marble:time", "marble:weight" \
            FROM (\(judgedChanges)) LEFT JOIN (\(unfinishedBuckets)) USING ("marble:bucket")
            """
    }

    private var unfinishedBuckets: String {
        """
        SELECT "marble:bucket", min("marble:time") AS "marble:first", \
        row_number() OVER (ORDER BY "marble:bucket") - 1 AS "marble:number", \
        bool_or("marble:bad" AND NOT "marble:late") AS "marble:has bad", \
        sum(CASE WHEN "marble:late" AND NOT "marble:bad" THEN "marble:weight" ELSE 0 END) AS "marble:growth" \
        FROM (\(judgedChanges)) GROUP BY "marble:bucket" HAVING bool_or("marble:late") AND NOT bool_and("marble:late")
        """
    }

    /// The changes with their buckets, whether they are late, and whether a projection that follows the source fails for them.
    private var judgedChanges: String {
        guard case .source(_, let names) = plan[0].kind else {
            preconditionFailure("the plan of a rollup begins with its source")
        }
        let open = freeze.firstOpenBucket(at: #"epoch_us("marble:time")"#, in: plan)
        let columns = names.map { "\($1.quotedName) AS \($0)" }.sorted()
        var rows = """
            SELECT *, \(columns.list), \(freeze.sourceBucket) AS "marble:bucket", \
            (\(freeze.sourceBucket)) < (\(open)) AS "marble:late" FROM \(changes.name)
            """
        var failures: [String] = []
        for node in plan.operators.indices.dropFirst() {
            guard case .project(node - 1, let definitions, let filter) = plan[node].kind,
                case let expressions = definitions.map(\.sql) + [filter].compactMap(\.self),
                expressions.allSatisfy(\.permitsTry), !definitions.contains(where: \.expands)
            else { break }
            let items = ["*"] + definitions.map { "TRY(\($0.sql)) AS \($0.column)" }
            rows = "SELECT \(items.list) FROM (\(rows))"
            // The hash of a null is not null.
            failures += expressions.filter { !$0.isColumn }.map { "TRY(hash(\($0))) IS NULL" }
        }
        return #"SELECT *, \#(failures.disjunction) AS "marble:bad" FROM (\#(rows))"#
    }
}
