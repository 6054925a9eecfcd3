/// Writes the queries that let the repair of a bad row count, although a rollup's bucket has frozen since the row was written
/// (`docs/internals/view-rollups.md`).
///
/// A bucket is *unfinished* if one refresh has both punctual and late changes for it. The rollup has then ignored none of the
/// bucket's changes so far, so its stages can still accept the late ones.
package struct RepairSQL {
    private let plan: ViewPlan
    private let freeze: Freeze
    private let changes: PlanRun.Table
    private let expiredMicroseconds: Int64?

    /// Nil unless the plan is that of a rollup.
    ///
    /// - Parameters:
    ///   - changes: the changes of the source, whose last two columns are the time and the weight.
    ///   - expiredMicroseconds: the buckets that were frozen at this time lose their source rows, even while the rollup fails.
    package init?(_ plan: ViewPlan, changes: PlanRun.Table, expiredMicroseconds: Int64?) {
        guard let freeze = plan.freeze else { return nil }
        self.plan = plan
        self.freeze = freeze
        self.changes = changes
        self.expiredMicroseconds = expiredMicroseconds
    }

    /// The query for the number of unfinished buckets.
    package var bucketCount: String {
        "SELECT CAST(count(*) AS VARCHAR) AS marble_text FROM (\(unfinishedBuckets))"
    }

    /// The query for the changes, in which those that repair a bucket have a punctual time.
    ///
    /// - Parameter reopened: the numbers of the unfinished buckets that accept all changes, counted from 0.
    package func retimed(reopening reopened: [Range<Int>]) -> String {
        #"SELECT * EXCLUDE ("marble:number") FROM (\#(numbered(reopening: reopened)))"#
    }

    /// The query for the retimed changes of the unfinished buckets, in the order of their numbers.
    package var unfinishedChanges: String {
        #"\#(numbered(reopening: [])) WHERE "marble:number" IS NOT NULL ORDER BY "marble:number""#
    }

    /// The query for the changes of some buckets in a table with the result of `unfinishedChanges`.
    package func changes(of buckets: Range<Int>, in table: String) -> String {
        #"SELECT * EXCLUDE ("marble:number") FROM \#(table) WHERE \#(Self.isAmong(buckets))"#
    }

    /// The query for the `LateSQL.bounds` of the buckets in which the repair can't be told from a cleanup.
    ///
    /// A reopened bucket loses the rows that the cleanup deletes. In another, a new row since the cleanup may be a correction
    /// that is ignored, or an update that counts twice.
    package func doubtfulTimes(reopening reopened: [Range<Int>]) -> String {
        let doubts =
            [#""marble:has bad" AND "marble:added" >= "marble:cleaned""#]
            + reopened.map(Self.isAmong)
        return LateSQL.bounds(of: [
            """
            SELECT \(LateSQL(freeze: freeze, plan: plan).times) \
            FROM (\(judgedChanges)) JOIN (\(unfinishedBuckets)) USING ("marble:bucket") \
            WHERE "marble:cleaned" IS NOT NULL AND (\(doubts.disjunction))
            """
        ])
    }

    private static func isAmong(_ buckets: Range<Int>) -> String {
        #""marble:number" BETWEEN \#(buckets.lowerBound) AND \#(buckets.upperBound - 1)"#
    }

    /// The removal of a bad row is always a repair. So are the other changes of its bucket until then, as far as they precede the
    /// first cleanup, and the new rows of that cleanup if it is mixed.
    private func numbered(reopening reopened: [Range<Int>]) -> String {
        let corrects = """
            "marble:has bad" AND ("marble:bad" OR "marble:time" <= "marble:corrected" \
            OR "marble:is mixed" AND "marble:time" = "marble:cleaned" AND "marble:weight" > 0)
            """
        let repairs = [corrects] + reopened.map(Self.isAmong)
        // No one can repair a row that has expired, so it counts as late.
        let expiry = expiredMicroseconds.map {
            """
            WHEN "marble:bad" AND "marble:bucket" < (\(freeze.firstOpenBucket(at: "\($0)", in: plan))) \
            THEN make_timestamptz(CAST(\($0) AS BIGINT))
            """
        }
        return """
            SELECT "marble:number", \(changes.columns.dropLast(2).map(\.quotedName).list), CASE \(expiry ?? "") \
            WHEN \(repairs.disjunction) THEN "marble:first" ELSE "marble:time" END AS "marble:time", "marble:weight" \
            FROM (\(judgedChanges)) LEFT JOIN (\(unfinishedBuckets)) USING ("marble:bucket")
            """
    }

    /// A *cleanup* is a late commit that removes valid rows and leaves fewer rows in the bucket. It is *mixed* if it also adds valid
    /// rows, but no more than it removes bad ones.
    private var unfinishedBuckets: String {
        let commits = """
            SELECT "marble:bucket", "marble:time", "marble:late", bool_or("marble:bad") AS "marble:has bad", \
            "marble:late" AND bool_or("marble:valid" AND "marble:weight" < 0) \
            AND sum("marble:weight") FILTER ("marble:valid" OR "marble:bad") < 0 AS "marble:is cleanup", \
            count(*) FILTER ("marble:valid" AND "marble:weight" > 0) AS "marble:new", \
            "marble:new" BETWEEN 1 AND -coalesce(sum("marble:weight") FILTER ("marble:bad"), 0) AS "marble:corrects" \
            FROM (\(judgedChanges)) GROUP BY "marble:bucket", "marble:time", "marble:late"
            """
        return """
            SELECT "marble:bucket", min("marble:time") AS "marble:first", \
            row_number() OVER (ORDER BY "marble:bucket") - 1 AS "marble:number", \
            min("marble:time") FILTER ("marble:is cleanup") AS "marble:cleaned", \
            max("marble:time") FILTER ("marble:new" > 0) AS "marble:added", \
            arg_min("marble:corrects", "marble:time") FILTER ("marble:is cleanup") AS "marble:is mixed", \
            least(max("marble:time") FILTER ("marble:has bad"), "marble:cleaned" - INTERVAL 1 MICROSECOND) AS "marble:corrected", \
            bool_or("marble:has bad" AND NOT "marble:late") AS "marble:has bad" \
            FROM (\(commits)) GROUP BY "marble:bucket" HAVING bool_or("marble:late") AND NOT bool_and("marble:late")
            """
    }

    /// The changes with their buckets. A row is *bad* if a projection that follows the source fails for it, and *valid* if it
    /// passes all of those.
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
        // The hash of a null is not null.
        func failure(of sql: String) -> String { "WHEN TRY(hash(\(sql))) IS NULL THEN 'bad'" }
        var verdicts = ["WHEN false THEN NULL"]
        for node in plan.operators.indices.dropFirst() {
            guard case .project(node - 1, let definitions, let filter) = plan[node].kind,
                case let expressions = definitions.map(\.sql) + [filter].compactMap(\.self),
                expressions.allSatisfy(\.permitsTry), !definitions.contains(where: \.expands)
            else { break }
            let items = ["*"] + definitions.map { "TRY(\($0.sql)) AS \($0.column)" }
            rows = "SELECT \(items.list) FROM (\(rows))"
            if let filter {
                // `CASE` skips the further terms of a conjunction, as `WHERE` does.
                let passes = "CASE WHEN \(filter) THEN true ELSE false END"
                verdicts += [failure(of: passes), "WHEN NOT TRY(\(passes)) THEN 'omitted'"]
            }
            verdicts += definitions.map(\.sql).filter { !$0.isColumn }.map(failure)
        }
        return """
            SELECT *, "marble:verdict" = 'bad' AS "marble:bad", "marble:verdict" = 'valid' AS "marble:valid" \
            FROM (SELECT *, CASE \(verdicts.joined(separator: " ")) ELSE 'valid' END AS "marble:verdict" FROM (\(rows)))
            """
    }
}
