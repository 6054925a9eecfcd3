/// How the buckets of a view freeze, by the option `freeze_after` or by `EMIT ON WINDOW CLOSE`.
package struct Freeze: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case timeColumn = "timeColumn"
        case column = "column"
        case bucket = "bucket"
        case outputPosition = "outputPosition"
        case microseconds = "microseconds"
        case bucketSeconds = "bucketSeconds"
        case inheritedMicroseconds = "inheritedMicroseconds"
        case eventTime = "eventTime"
    }

    /// Its name in the source.
    package var timeColumn: String
    var column: Column
    /// An expression of `column`.
    var bucket: String
    /// The view's column that has the bucket, or `noOutput`.
    package var outputPosition: Int
    package var microseconds: Int64
    /// The longest that a bucket can be.
    package var bucketSeconds: Double
    /// Another query has computed the buckets that were frozen at this time, in microseconds since 1970.
    package var inheritedMicroseconds: Int64?
    /// Nil if commit times freeze the buckets.
    package var eventTime: EventTime?

    /// Only final results can omit their window.
    static let noOutput: Int = -1

    package var hasOutput: Bool { outputPosition != Self.noOutput }

    /// The option `freeze_after`; nil for final results without it.
    package var optionMicroseconds: Int64? {
        let own = microseconds - (eventTime?.holdbackMicroseconds ?? 0)
        return own == 0 && eventTime?.isFinal == true ? nil : own
    }

    /// Whether the view's columns show which of its rows belong to a range of times.
    package func hasRanges(in plan: ViewPlan) -> Bool {
        hasOutput && (plan.closingSessions == nil || eventTime?.startPosition != nil)
    }

    /// Whether the buckets that another view has frozen are frozen here too.
    package func keepsFrozenBuckets(of other: Freeze) -> Bool {
        bucket.substituting([column: other.column]) == other.bucket
            && microseconds <= other.microseconds && hasOutput == other.hasOutput
            && (eventTime != nil || other.eventTime == nil)
            && eventTime?.spreadMicroseconds ?? 0 == other.eventTime?.spreadMicroseconds ?? 0
    }
}

extension Freeze {
    /// The bucket of a source's row, with the table's name for the column.
    var sourceBucket: String { bucket.substituting([column: timeColumn.quotedName]) }

    /// The time of a source's row in microseconds since 1970; null for a date that precedes all timestamps.
    var sourceMicroseconds: String { "TRY(epoch_us(\(timeColumn.quotedName)))" }

    /// Whether the time column holds instants, rather than dates or times without a zone.
    package func isZoned(in plan: ViewPlan) -> Bool {
        plan.isZoned(column)
    }

    /// The earliest bucket that isn't frozen at a time, in microseconds since 1970.
    func firstOpenBucket(at time: String, in plan: ViewPlan) -> String {
        bucket(of: "CAST(\(time) AS BIGINT) - \(microseconds)", in: plan)
    }

    /// The bucket of a time in microseconds since 1970.
    func bucket(of time: String, in plan: ViewPlan) -> String {
        bucket.substituting([column: self.time(of: time, in: plan)])
    }

    /// A time in microseconds since 1970 as a value that compares with the column.
    func time(of microseconds: String, in plan: ViewPlan) -> String {
        let function = isZoned(in: plan) ? "make_timestamptz" : "make_timestamp"
        // A watermark must not be rounded.
        guard eventTime != nil else {
            return "CAST(\(function)(\(microseconds)) AS \(plan.type(of: column)))"
        }
        // It begins before the range of nanoseconds.
        return plan.type(of: column).hasSuffix("_NS")
            ? "\(function)(least(greatest(\(microseconds), -9223286400000000), 9223372036854775))"
            : "\(function)(\(microseconds))"
    }

    /// The query for the latest time, in microseconds since 1970, among the changes that may take rows from a frozen bucket.
    ///
    /// - Parameter areOfView: each removal then counts. A view's changes can't tell a correction from a delete, because it may
    ///   aggregate rows, and one refresh combines several commits.
    package func lastLostTime(among changes: String, areOfView: Bool, in plan: ViewPlan) -> String {
        """
        SELECT CAST(max(marble_last) AS VARCHAR) AS marble_text \
        FROM (SELECT max(\(sourceMicroseconds)) AS marble_last FROM \(changes) \
        WHERE (\(sourceBucket)) < (\(firstOpenBucket(at: "epoch_us(\"marble:time\")", in: plan))) \
        GROUP BY (\(sourceBucket)), "marble:time" HAVING \(areOfView ? "min" : "sum")("marble:weight") < 0)
        """
    }

    /// The query for the first and the last time, in microseconds since 1970, of the changes whose bucket was frozen at their commit.
    ///
    /// - Parameter start: removals count only in the buckets that were open at this time.
    package func lateTimes(among changes: String, since start: Int64, in plan: ViewPlan) -> String {
        let wasOpen = firstOpenBucket(
            at: "\(start - (eventTime?.spreadMicroseconds ?? 0))", in: plan)
        return """
            SELECT CAST(min(\(sourceMicroseconds)) AS VARCHAR) AS marble_first, CAST(max(\(sourceMicroseconds)) AS VARCHAR) AS marble_last \
            FROM \(changes) WHERE ("marble:weight" > 0 OR (\(sourceBucket)) >= (\(wasOpen))) AND (\(sourceBucket)) < (\(firstOpenBucket(at: "epoch_us(\"marble:time\")", in: plan)))
            """
    }

    /// The condition that a stage's row belongs to a bucket that was frozen at a time.
    func isFrozen(inStage stage: Node, at time: Int64, in plan: ViewPlan) -> String {
        bucket(inStage: stage, of: plan).map {
            "\($0) < (\(firstOpenBucket(at: "\(time)", in: plan)))"
        } ?? "false"
    }

    /// The key of a stage that has the bucket; nil if none has.
    func bucket(inStage stage: Node, of plan: ViewPlan) -> Column? {
        var buckets = [plan.root: plan[plan.root].columns[outputPosition]]
        for node in plan.operators.indices.reversed() where node > stage {
            var own = buckets[node]
            if case .project(_, let definitions, _) = plan[node].kind {
                own = own.flatMap { Lookup.trace($0, through: definitions) }
            }
            for input in plan[node].inputs { buckets[input] = own }
        }
        guard let key = buckets[stage], plan[stage].stageKeys?.contains(key) == true else {
            return nil
        }
        return key
    }
}
