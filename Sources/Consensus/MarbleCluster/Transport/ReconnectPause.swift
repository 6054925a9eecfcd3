/// How long to wait before a connection that has broken is made again: longer each time, until one has lasted.
struct ReconnectPause: Sendable {
    static let shortest: Duration = .milliseconds(20)
    static let longest: Duration = .milliseconds(1000)

    private var upcoming = ReconnectPause.shortest

    /// The pause before the next attempt.
    mutating func next() -> Duration {
        defer { upcoming = min(upcoming * 2, Self.longest) }
        return upcoming
    }

    /// Notes how long a connection has lasted. A peer that takes it and refuses what comes on it isn't called at once
    /// again and again.
    mutating func connectionEnded(after duration: Duration) {
        if duration >= upcoming { reset() }
    }

    /// Nothing speaks against calling at once.
    mutating func reset() { upcoming = Self.shortest }
}
