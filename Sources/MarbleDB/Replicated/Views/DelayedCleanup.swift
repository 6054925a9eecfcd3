/// A period in which a removal was written that rollups judge as of the period's start (`docs/internals/view-rollups.md`).
///
/// Both times are in microseconds since 1970.
package struct DelayedCleanup: Sendable, Equatable {
    /// The origin of the refresh.
    package var start: Int64
    /// The removal was no later.
    package var end: Int64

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
