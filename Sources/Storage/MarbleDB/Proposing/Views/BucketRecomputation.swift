import Synchronization

/// A client's request to compute some frozen buckets of a rollup again. It commits with one of the rollup's refreshes.
package final class BucketRecomputation: Sendable {
    /// Values of the source's time column, in microseconds since 1970. Each bucket that has one of them is recomputed.
    package let times: Range<Int64>
    /// Whether the client has restored the rows that an earlier retention removed, or accepts their loss.
    package let isForced: Bool
    private let outcome: Mutex<Result<Void, any Error>?> = Mutex(nil)

    package init(times: Range<Int64>, isForced: Bool) {
        precondition(!times.isEmpty, "a range has at least one bucket")
        (self.times, self.isForced) = (times, isForced)
    }

    /// Nil while it is pending. Its failure isn't that of the view, whose refresh commits without it.
    package var result: Result<Void, any Error>? { outcome.withLock { $0 } }

    /// Only the first call counts.
    package func finish(with result: Result<Void, any Error>) {
        outcome.withLock { $0 = $0 ?? result }
    }
}
