/// Decides whether the small batches of a pipelined stream wait for the next ones.
///
/// Each flight of batches costs a request to every shard leader. Without this rule, a client's window falls apart into many small
/// flights, because the client refills it one batch at a time. With it, the window travels as two halves.
///
/// Halves let the nodes process one flight while the other waits. If flights take far longer than their own processing, as on
/// saturated nodes, that overlap gains little, so the window travels as one flight and needs half as many requests.
struct BatchGatherer: Sendable {
    /// Batches of this size are worth a flight of their own.
    static let byteCountMax: Int = 256 << 10
    /// A stream with a smaller window never waits.
    private static let windowMin: Int = 16
    private static let lingerMax: Duration = .milliseconds(50)
    /// Flights are slow if answers are this far apart, and at least a millisecond for each batch of the window.
    private static let slowIntervalMin: Duration = .milliseconds(50)
    /// A single stall lengthens only two sums of consecutive intervals.
    private static let slowCountMin: Int = 3
    /// Whole windows are answered half as often as halves, so they can stay slow by themselves. After this many slow answers,
    /// the stream tries halves again.
    private static let slowCountMax: Int = 64
    private static let slowLingerMax: Duration = .milliseconds(200)

    /// How many batches were unanswered just before the latest answers; 0 if none should wait.
    private var window: Int = 0
    private var lastAnswer: Instant?
    private var lastInterval: Duration = .zero
    /// How many consecutive answers were slow.
    private var slowCount: Int = 0
    /// Until when batches wait for the client's reaction to the latest answers, while nothing is in flight.
    private(set) var lingerEnd: Instant?

    var isActive: Bool { window > 0 }

    private var isSlow: Bool { slowCount >= Self.slowCountMin }

    func holds(count: Int, byteCount: Int) -> Bool {
        guard byteCount < Self.byteCountMax else { return false }
        // A window that exceeds one flight would leave its rest waiting.
        let isWhole: Bool = isSlow && byteCount * window < Self.byteCountMax * count
        return count < (isWhole ? window : window / 2)
    }

    /// - Parameter isIdle: whether the stream has no other batches in flight.
    mutating func sent(isIdle: Bool, now: @autoclosure () -> Instant) {
        if isIdle { lastAnswer = isActive ? now() : nil }
    }

    /// - Parameters:
    ///   - window: the batches that were in flight or waiting, including the answered ones.
    ///   - isDistant: whether flights mostly wait for the network, so that overlapping ones are faster.
    mutating func answered(
        window: Int, isDistant: @autoclosure () -> Bool, now: @autoclosure () -> Instant
    ) {
        self.window = window >= Self.windowMin && !isDistant() ? window : 0
        guard isActive else {
            (lastAnswer, lastInterval, slowCount) = (nil, .zero, 0)
            return
        }
        let time: Instant = now()
        let interval: Duration = time - (lastAnswer ?? time)
        // The halves of a window need not be evenly spaced.
        let sum: Duration = interval + lastInterval
        let slowInterval: Duration = max(Self.slowIntervalMin, .milliseconds(window))
        let counts: Bool = sum >= slowInterval + slowInterval && slowCount < Self.slowCountMax
        slowCount = counts ? slowCount + 1 : 0
        let linger: Duration =
            isSlow ? min(sum / 8, Self.slowLingerMax) : min(interval / 4, Self.lingerMax)
        (lingerEnd, lastAnswer, lastInterval) = (time + linger, time, interval)
    }
}
