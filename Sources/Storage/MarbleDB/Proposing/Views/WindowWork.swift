import Synchronization

/// What one refresh does about the windows that watermarks close (`docs/internals/event-time.md`).
package final class WindowWork: Sendable {
    /// A view, and the time by which the windows of its stages are closed, in microseconds since 1970.
    package typealias Earlier = (view: MaterializedView, closedMicroseconds: Int64)

    /// How a build continues the windows of a view.
    package struct Continuation: Sendable {
        /// Nil if that view follows no watermarks.
        package var earlier: Earlier?
        /// By source: the changes that the build undoes to compute the stages, and then applies like a refresh.
        package var replayed: [String: WeightedRows]?
        /// Whether `replayed` is only tried, because another build applies it once the view has its predecessor's table.
        package var isProvisional: Bool = false
        /// The windows that close by this watermark may have had other rows when they closed.
        package var doubtedTime: CommitTime = .beginning

        package init(after earlier: Earlier? = nil) { self.earlier = earlier }
    }

    /// The watermarks that the view has reached, and that it reaches with this refresh.
    package let times: (old: CommitTime, new: CommitTime)
    package let continuation: Continuation
    private let openTime: Mutex<Int64?>

    package init(
        along timeline: WatermarkTimeline, _ continuation: Continuation, openMicroseconds: Int64?
    ) {
        precondition(timeline.start <= timeline.end, "a watermark never decreases")
        (times, self.continuation) = ((timeline.start, timeline.end), continuation)
        openTime = Mutex(openMicroseconds)
    }

    /// See `WindowProgress.openMicroseconds`. The evaluator sets it.
    package var openMicroseconds: Int64? {
        get { openTime.withLock { $0 } }
        set { openTime.withLock { $0 = newValue } }
    }
}
