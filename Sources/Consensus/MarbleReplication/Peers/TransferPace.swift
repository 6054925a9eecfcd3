/// Shares a number of bytes a second among all files that a node is sending, or receiving.
package struct TransferPace: Sendable {
    /// 0 for no limit.
    package var bytesPerSecond = 0
    /// When what was allowed so far has had its time.
    private var busyUntil: ContinuousClock.Instant?

    /// Each receiver must get something often enough, or it takes this node for gone.
    private static let partsPerSecond = 16

    package init() {}

    /// How many of the bytes that are ready may be sent next, and how long to wait before.
    package mutating func take(
        upTo byteCount: Int, now: ContinuousClock.Instant
    ) -> (byteCount: Int, wait: Duration) {
        guard bytesPerSecond > 0 else { return (byteCount, .zero) }
        let allowed = min(byteCount, max(bytesPerSecond / Self.partsPerSecond, 1))
        let start = max(busyUntil ?? now, now)
        busyUntil = start + .seconds(allowed) / bytesPerSecond
        return (allowed, start - now)
    }

    /// How long a receiver waits after some bytes, before it takes more.
    package mutating func wait(after byteCount: Int, now: ContinuousClock.Instant) -> Duration {
        guard bytesPerSecond > 0 else { return .zero }
        // The time that these bytes took to arrive counts, up to a limit.
        let earliest = now - .seconds(1) / Self.partsPerSecond
        let end = max(busyUntil ?? now, earliest) + .seconds(byteCount) / bytesPerSecond
        busyUntil = end
        return max(end - now, .zero)
    }
}
