import NIOCore

/// Limits how often something may happen in each period.
struct HTTP2RateLimit {
    private let countMax: Int
    private let period: TimeAmount
    private var count = 0
    private var periodEnd = NIODeadline.uptimeNanoseconds(0)

    init(countMax: Int, in period: TimeAmount = .seconds(30)) {
        self.countMax = countMax
        self.period = period
    }

    /// Counts once.
    /// - Returns: whether that was within the limit.
    mutating func allows(at now: NIODeadline) -> Bool {
        if now >= periodEnd {
            periodEnd = now + period
            count = 0
        }
        count += 1
        return count <= countMax
    }

    /// Forgets what was counted.
    mutating func reset() {
        count = 0
    }
}
