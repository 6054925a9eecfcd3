/// What the rollups behind a view must know about the removals that it has taken (`docs/internals/view-rollups.md`).
///
/// A *removal* deletes or overwrites rows of a base table.
package struct RemovalRecord: Sendable, Equatable {
    /// The view has no later removal that a rollup could wrongly count as punctual.
    package var last: CommitTime
    /// It stays until the rollups behind the view have passed it.
    package var cleanup: DelayedCleanup?

    package init(last: CommitTime, cleanup: DelayedCleanup? = nil) {
        (self.last, self.cleanup) = (last, cleanup)
    }

    /// The record of a removal that may affect any bucket that froze before it.
    package static func unconfined(_ time: CommitTime) -> RemovalRecord {
        RemovalRecord(last: time, cleanup: DelayedCleanup(start: 0, end: time.microseconds))
    }

    /// Its stored form. No refresh has the index 0, so these entries are the origin of no change.
    package var entries: [ChangeOrigins.Entry] {
        let period: [Int64] = cleanup.map { [$0.start, $0.end] } ?? []
        return ([last.microseconds] + period).map {
            ChangeOrigins.Entry(index: 0, microseconds: $0)
        }
    }
}

extension ViewProgress.Position {
    /// It is stored in `earlierOrigins`, because a change of definitions must remove the members that release 0.5.0 doesn't know.
    package var removals: RemovalRecord {
        let times: [Int64] = (earlierOrigins ?? []).prefix { $0.index == 0 }.map(\.microseconds)
        return RemovalRecord(
            last: CommitTime(microseconds: times.first ?? microseconds),
            cleanup: times.count == 3 ? DelayedCleanup(start: times[1], end: times[2]) : nil)
    }
}
