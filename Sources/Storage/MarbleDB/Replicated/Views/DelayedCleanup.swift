/// A period in which buckets froze that a later removal may still reach (`docs/internals/view-rollups.md`).
///
/// Both times are in microseconds since 1970.
package struct DelayedCleanup: Sendable, Equatable {
    /// The affected buckets were open at this time.
    package var start: Int64
    /// They had been frozen for `RollupDoubts.grace` at this time.
    package var end: Int64

    package init(start: Int64, end: Int64) { (self.start, self.end) = (start, end) }

    /// The period that covers both.
    func merged(with other: DelayedCleanup?) -> DelayedCleanup {
        DelayedCleanup(start: min(start, other?.start ?? start), end: max(end, other?.end ?? end))
    }

    /// The part that a rollup at a position has yet to pass; nil if there is none.
    package func remainder(after position: ViewProgress.Position) -> DelayedCleanup? {
        let reached: Int64 = position.frozenMicroseconds ?? position.microseconds
        return reached < end ? DelayedCleanup(start: max(start, reached), end: end) : nil
    }
}
