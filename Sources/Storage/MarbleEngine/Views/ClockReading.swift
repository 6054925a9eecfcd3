internal import MarbleDB
internal import MarbleEnvironment

/// Relates the monotonic clock to the wall clock. The relation ends when the wall clock is set, or the machine is suspended.
struct ClockReading: Sendable {
    let time: CommitTime
    let instant: Instant

    /// The two clocks are not read at exactly the same moment.
    private static let tolerance: Duration = .milliseconds(100)

    /// The wall time of an earlier instant, provided that the wall clock hasn't jumped in between.
    func time(at earlier: Instant) -> CommitTime { time.rewound(by: instant - earlier) }

    /// Whether the wall clock has advanced further than the monotonic clock.
    func hasJumped(since earlier: ClockReading) -> Bool {
        time(at: earlier.instant).rewound(by: Self.tolerance) > earlier.time
    }
}
