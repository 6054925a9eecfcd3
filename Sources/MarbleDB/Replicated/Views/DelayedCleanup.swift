/// A period whose writes a view has taken at once, although a cleanup may have removed rows that a rollup behind it never saw
/// (`docs/internals/view-rollups.md`). Both times are in microseconds since 1970.
package struct DelayedCleanup: Codable, Sendable, Equatable {
    private enum CodingKeys: String, CodingKey {
        case start = "start"
        case end = "end"
    }

    /// The origin of the refresh.
    package var start: Int64
    /// The cleanup was no later.
    package var end: Int64

    package init(start: Int64, end: Int64) { (self.start, self.end) = (start, end) }

    /// The period that covers both.
    package func merged(with other: DelayedCleanup?) -> DelayedCleanup {
        DelayedCleanup(start: min(start, other?.start ?? start), end: max(end, other?.end ?? end))
    }

    /// Whether a view's last refresh began before the cleanup.
    package func isNew(to position: ViewProgress.Position) -> Bool { position.microseconds < end }

    /// The part that a rollup at a position has yet to pass; nil if there is none.
    package func remainder(after position: ViewProgress.Position) -> DelayedCleanup? {
        let reached: Int64 = position.frozenMicroseconds ?? position.microseconds
        return reached < end ? DelayedCleanup(start: max(start, reached), end: end) : nil
    }
}
