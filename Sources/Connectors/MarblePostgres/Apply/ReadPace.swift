/// Spaces the reads of a backlog. The server sends each message separately, and TCP combines them only while nothing reads. Otherwise,
/// packets take half of the server's time.
///
/// The socket's buffers must last for the interval. Their size is unknown, but a stalled server shows as a gap in its timestamps.
struct ReadPace {
    private var interval: Duration = intervals.upperBound
    /// Nil if the last read has left messages in the socket.
    private var drained: ContinuousClock.Instant?
    /// In microseconds of the server's clock.
    private var lastSent: Int64?
    private var longestGap: Int64 = 0
    /// The consecutive intervals with a gap. Full buffers cause one in every interval, unlike a busy machine.
    private var stallCount: Int = 0

    private static let intervals: ClosedRange<Duration> = .microseconds(250) ... .milliseconds(80)

    mutating func note(_ messages: PostgresConnection.Messages) {
        for range in messages.ranges {
            guard let sent = ReplicationMessage.sendTime(of: messages.bytes[range]) else {
                continue
            }
            (longestGap, lastSent) = (max(longestGap, sent &- (lastSent ?? sent)), sent)
        }
        drained = messages.bytes.count < PostgresConnection.readByteCountMax ? .now : nil
    }

    /// Waits until the next read is due.
    mutating func wait() async throws {
        guard let drained else { return }
        let hasStalled: Bool = .microseconds(exchange(&longestGap, with: 0)) > interval / 3
        stallCount = hasStalled ? stallCount + 1 : 0
        if !hasStalled { interval = min(interval * 1.25, Self.intervals.upperBound) }
        if stallCount >= 3 { interval = max(interval * 0.7, Self.intervals.lowerBound) }
        try await Task.sleep(until: drained + interval)
    }
}
