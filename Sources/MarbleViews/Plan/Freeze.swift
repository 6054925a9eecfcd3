/// The option `freeze_after`.
package struct Freeze: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case timeColumn = "timeColumn"
        case column = "column"
        case bucket = "bucket"
        case outputPosition = "outputPosition"
        case microseconds = "microseconds"
        case bucketSeconds = "bucketSeconds"
    }

    /// Its name in the source.
    package var timeColumn: String
    var column: Column
    /// An expression of `column`.
    var bucket: String
    /// The view's column that has the bucket.
    package var outputPosition: Int
    var microseconds: Int64
    /// The longest that a bucket can be.
    package var bucketSeconds: Double

    /// Whether the buckets that another view has frozen are frozen here too.
    package func keepsFrozenBuckets(of other: Freeze) -> Bool {
        bucket.substituting([column: other.column]) == other.bucket
            && microseconds <= other.microseconds
    }
}

extension Freeze {
    /// The earliest bucket that isn't frozen at a time, in microseconds since 1970.
    func firstOpenBucket(at time: String, in plan: ViewPlan) -> String {
        let type: String = plan.type(of: column)
        let function: String =
            type.contains("ZONE") || type.contains("TZ") ? "make_timestamptz" : "make_timestamp"
        return bucket.substituting([
            column: "CAST(\(function)(\(time) - \(microseconds)) AS \(type))"
        ])
    }
}
