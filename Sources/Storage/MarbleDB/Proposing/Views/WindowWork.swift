import Synchronization

/// What one refresh does about the windows that watermarks close (`docs/internals/event-time.md`).
package final class WindowWork: Sendable {
    /// A view, and the time by which the windows of its stages are closed, in microseconds since 1970.
    package typealias Earlier = (view: MaterializedView, closedMicroseconds: Int64)

    /// The watermarks that the view has reached, and that it reaches with this refresh.
    package let times: (old: CommitTime, new: CommitTime)
    /// For a build: the windows that close by this watermark may have had other rows when they closed.
    package let doubtedTime: CommitTime
    /// Nil unless a build continues the windows of a view.
    package let earlier: Earlier?
    private let openTime: Mutex<Int64?>

    package init(
        from old: CommitTime, to new: CommitTime, doubting doubted: CommitTime,
        after earlier: Earlier?, openMicroseconds: Int64?
    ) {
        (doubtedTime, self.earlier) = (min(max(doubted, old), new), earlier)
        precondition(old <= new, "a watermark never decreases")
        times = (old, new)
        openTime = Mutex(openMicroseconds)
    }

    /// See `WindowProgress.openMicroseconds`. The evaluator sets it.
    package var openMicroseconds: Int64? {
        get { openTime.withLock { $0 } }
        set { openTime.withLock { $0 = newValue } }
    }
}
