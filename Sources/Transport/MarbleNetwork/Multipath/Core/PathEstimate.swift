import NIOCore

/// Estimates a path's round-trip time and delivery rate from acknowledgements, and derives how much to keep in flight on it.
///
/// TCP does the congestion control. The window only keeps a slow path from taking data that a faster one would deliver sooner.
struct PathEstimate {
    private static let windowByteCountMin = 128 << 10
    private static let windowByteCountMax = 64 << 20
    private static let rateIntervalMin = TimeAmount.milliseconds(20)
    private static let rateLifetime = TimeAmount.seconds(2)
    private static let baseLifetime = TimeAmount.seconds(10)

    /// The round-trip time without this stream's own queue.
    private(set) var baseRoundTrip: TimeAmount
    /// The smoothed round-trip time. It falls faster than it rises, so that one stall doesn't delay failure detection for long.
    private(set) var roundTrip: TimeAmount
    private(set) var windowByteCount = 2 * windowByteCountMin
    private var baseMeasuredAt: NIODeadline
    private var rate: (bytesPerSecond: Double, measuredAt: NIODeadline)?
    /// The bulk bytes delivered since the last rate sample, and the time that the path was busy with them.
    private var interval: (byteCount: Int, duration: TimeAmount) = (0, .zero)

    init(roundTrip: TimeAmount, now: NIODeadline) {
        baseRoundTrip = roundTrip
        self.roundTrip = roundTrip
        baseMeasuredAt = now
    }

    /// Whether data waits in a queue, which means that the measured rate is the path's capacity.
    var isSaturated: Bool { roundTrip > baseRoundTrip.scaled(by: 1.25) + .milliseconds(2) }

    /// The recent delivery rate of bulk data, in bytes per second.
    func bytesPerSecond(at now: NIODeadline) -> Double? {
        rate.flatMap { now - $0.measuredAt < Self.rateLifetime ? $0.bytesPerSecond : nil }
    }

    /// - Parameter wasIdle: Whether nothing was in flight when the frame was sent.
    mutating func measured(roundTrip sample: TimeAmount, wasIdle: Bool, now: NIODeadline) {
        roundTrip = roundTrip + (sample - roundTrip).scaled(by: sample < roundTrip ? 0.5 : 0.25)
        // A delay that persists with the smallest window isn't this stream's queue.
        let isBaseStale =
            windowByteCount == Self.windowByteCountMin && now - baseMeasuredAt > Self.baseLifetime
        if wasIdle || sample <= baseRoundTrip || isBaseStale {
            baseRoundTrip = sample
            baseMeasuredAt = now
        }
    }

    /// Records acknowledged bulk data.
    ///
    /// - Parameters:
    ///   - duration: The time that the path was busy since the previous acknowledgement.
    ///   - inFlightByteCount: The bytes in flight before this acknowledgement.
    mutating func delivered(
        byteCount: Int, in duration: TimeAmount, inFlightByteCount: Int, now: NIODeadline
    ) {
        if roundTrip > baseRoundTrip * 3 + .milliseconds(50) {
            windowByteCount = max(windowByteCount - byteCount / 2, Self.windowByteCountMin)
        } else if inFlightByteCount >= windowByteCount / 4 {
            windowByteCount = min(windowByteCount + byteCount, Self.windowByteCountMax)
        }
        interval = (interval.byteCount + byteCount, interval.duration + duration)
        guard interval.duration >= max(roundTrip, Self.rateIntervalMin) else { return }
        let sample = Double(interval.byteCount) / interval.duration.seconds
        rate = (((bytesPerSecond(at: now) ?? sample) + sample) / 2, now)
        interval = (0, .zero)
    }
}

extension TimeAmount {
    var seconds: Double { Double(nanoseconds) / 1e9 }

    func scaled(by factor: Double) -> TimeAmount {
        .nanoseconds(Int64(Double(nanoseconds) * factor))
    }
}
