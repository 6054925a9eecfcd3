/// How far retention has reached into the buckets of a rollup, in microseconds since 1970.
package struct BucketExpiry {
    /// The source's rows with an earlier time may have expired.
    let source: Int64?
    /// The rollup's own retention removes the earlier buckets.
    private let own: Int64?

    package init(source: Int64?, own: Int64?) { (self.source, self.own) = (source, own) }

    /// The reach of the rollup's own retention alone.
    var ofBuckets: BucketExpiry { BucketExpiry(source: nil, own: own) }

    /// Whether a retention has reached the bucket of a time.
    ///
    /// - Parameter run: evaluates in the plan's time zone.
    package func reaches(_ time: Int64, in plan: ViewPlan, run: @escaping TextQuery) async throws
        -> Bool
    {
        guard let freeze = plan.freeze, source != nil || own != nil else { return false }
        let conditions = sparing(freeze.bucket(of: "\(time)", in: plan), of: freeze, in: plan)
        return try await Binder(run: run).value(of: conditions.conjunction) != "true"
    }

    /// The conditions that neither retention has reached a bucket.
    func sparing(_ bucket: String, of freeze: Freeze, in plan: ViewPlan) -> [String] {
        [
            source.map { "(\(bucket)) > (\(freeze.bucket(of: "\($0 - 1)", in: plan)))" },
            own.map { "TRY(epoch_us(\(bucket))) >= \($0)" },
        ].compactMap(\.self)
    }
}
