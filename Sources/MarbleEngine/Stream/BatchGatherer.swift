/// Decides whether the small batches of a pipelined stream wait for the next ones.
///
/// Each flight of batches costs a request to every shard leader. Without this rule, a client's window falls apart into many small
/// flights, because the client refills it one batch at a time. With it, the window travels as two halves.
struct BatchGatherer: Sendable {
    /// Batches of this size are worth a flight of their own.
    static let byteCountMax: Int = 256 << 10
    /// A stream with a smaller window never waits.
    private static let windowMin: Int = 16
    private static let lingerMax: Duration = .milliseconds(50)

    /// How many batches were unanswered just before the latest answers; 0 if none should wait.
    private var window: Int = 0
    private var lastAnswer: Instant?
    /// Until when batches wait for the client's reaction to the latest answers, while nothing is in flight.
    private(set) var lingerEnd: Instant?

    var isActive: Bool { window > 0 }

    func holds(count: Int, byteCount: Int) -> Bool {
        count < window / 2 && byteCount < Self.byteCountMax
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
        guard isActive else { return lastAnswer = nil }
        let time: Instant = now()
        lingerEnd = time + min((time - (lastAnswer ?? time)) / 4, Self.lingerMax)
        lastAnswer = time
    }
}
