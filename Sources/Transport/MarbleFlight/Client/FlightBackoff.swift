/// Exponential backoff between attempts, with random jitter so that the clients of a server don't
/// all retry at the same time.
///
/// Source: gRPC, `doc/connection-backoff.md`.
public struct FlightBackoff: Sendable, Hashable {
    /// The delay after the first failure.
    public var pauseMin: Duration
    /// The maximum delay, before jitter is applied.
    public var pauseMax: Duration
    /// The factor by which the delay grows after each failure.
    public var multiplier: Double
    /// The relative jitter. For example, 0.2 randomizes each delay to between 80% and 120%.
    public var jitter: Double

    /// Creates a backoff.
    public init(
        pauseMin: Duration = .milliseconds(50), pauseMax: Duration = .seconds(5),
        multiplier: Double = 1.6, jitter: Double = 0.2
    ) {
        self.pauseMin = pauseMin
        self.pauseMax = pauseMax
        self.multiplier = multiplier
        self.jitter = jitter
    }

    /// A backoff without jitter, for a caller that has few competitors.
    package static func doubling(from first: Duration, to last: Duration) -> FlightBackoff {
        FlightBackoff(pauseMin: first, pauseMax: last, multiplier: 2, jitter: 0)
    }

    /// The delay after some consecutive failures, without jitter.
    package func pause(after failureCount: Int) -> Duration {
        pause(after: failureCount, random: 0.5)
    }

    /// Returns the delay after the given number of consecutive failures.
    /// - Parameters:
    ///   - failureCount: The number of consecutive failures, 1 or more.
    ///   - random: A number from 0 to 1 that selects the delay within the range that ``jitter``
    ///     defines.
    public func pause(after failureCount: Int, random: Double) -> Duration {
        var pause = pauseMin
        var count = 1
        while count < failureCount, pause < pauseMax, multiplier > 1 {
            pause = pause * multiplier
            count += 1
        }
        return min(pause, pauseMax) * (1 + jitter * (2 * random - 1))
    }
}
