import NIOCore

/// Decides when a silent peer is sent a PING, and when its connection is closed because it doesn't answer.
///
/// Anything that arrives from the peer counts as an answer, and so does progress with data that waits to be
/// sent: a PING behind megabytes on a slow link isn't answered soon. Source: gRPC, proposal A8, "Basic
/// Keepalive".
struct HTTP2Keepalive: Sendable {
    enum Step: Equatable {
        /// There is nothing to do before then.
        case wait(until: NIODeadline)
        case ping
        case giveUp
    }

    /// How long the peer may be silent before it is sent a PING; `nil`: forever.
    let interval: TimeAmount?
    /// How long the peer may stay silent after the PING.
    let timeout: TimeAmount
    /// When the PING was sent that hasn't been answered.
    private var askedAt: NIODeadline?
    /// How much waited to be sent at the last step.
    private var unsentByteCount = 0

    init(interval: TimeAmount?, timeout: TimeAmount) {
        self.interval = interval
        self.timeout = timeout
    }

    /// A PING was sent, for whatever reason.
    mutating func pinged(at now: NIODeadline) {
        askedAt = now
    }

    /// - Parameters:
    ///   - lastReceived: When anything last arrived from the peer.
    ///   - unsentByteCount: What waits for the socket to take it.
    ///   - isNeeded: Whether a silent peer is sent PINGs at all.
    /// - Returns: `nil`: nothing until a PING is sent.
    mutating func step(
        at now: NIODeadline, lastReceived: NIODeadline, unsentByteCount: Int, isNeeded: Bool = true
    ) -> Step? {
        let hasTaken = unsentByteCount < self.unsentByteCount
        self.unsentByteCount = unsentByteCount
        if let askedAt, lastReceived <= askedAt {
            guard now >= askedAt + timeout else { return .wait(until: askedAt + timeout) }
            guard hasTaken else { return .giveUp }
            self.askedAt = now
            return .wait(until: now + timeout)
        }
        askedAt = nil
        guard let interval else { return nil }
        let next = isNeeded ? lastReceived + interval : now + interval
        guard now >= next else { return .wait(until: next) }
        askedAt = now
        return .ping
    }
}
