import Synchronization

/// What one refresh does about the windows that watermarks close (`docs/internals/event-time.md`).
package final class WindowWork: Sendable {
    /// The watermarks that the view has reached, and that it reaches with this refresh.
    package let times: (old: CommitTime, new: CommitTime)
    /// Whether the changes between them are unknown, so that the streams may have lost rows of windows that have closed.
    package let hasGap: Bool
    private let openTime: Mutex<Int64?>

    package init(from old: CommitTime, to new: CommitTime, hasGap: Bool, openMicroseconds: Int64?) {
        self.hasGap = hasGap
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
