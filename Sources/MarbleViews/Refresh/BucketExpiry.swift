/// How far retention has reached into the buckets of a rollup, in microseconds since 1970.
package struct BucketExpiry {
    /// The source's rows with an earlier time may have expired.
    private let source: Int64?
    /// The rollup's own retention removes the earlier buckets.
    private let own: Int64?

    package init(source: Int64?, own: Int64?) { (self.source, self.own) = (source, own) }

    /// The conditions that neither retention has reached a bucket.
    func sparing(_ bucket: String, of freeze: Freeze, in plan: ViewPlan) -> [String] {
        [
            source.map { "(\(bucket)) > (\(freeze.bucket(of: "\($0 - 1)", in: plan)))" },
            own.map { "TRY(epoch_us(\(bucket))) >= \($0)" },
        ].compactMap(\.self)
    }
}
