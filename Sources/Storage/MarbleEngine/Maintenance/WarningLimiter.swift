internal import Synchronization

/// Limits a recurring warning to one log line in ten minutes.
package final class WarningLimiter<Key: Hashable & Sendable>: Sendable {
    private static var interval: Duration { .seconds(600) }

    /// When each recent warning was logged.
    private let logged: Mutex<[Key: Instant]> = Mutex([:])

    package init() {}

    /// Returns true if the warning is due, and then counts it as logged.
    package func admit(_ key: Key, at now: Instant) -> Bool {
        logged.withLock { logged in
            if let last = logged[key], now - last < Self.interval { return false }
            logged = logged.filter { now - $0.value < Self.interval }
            logged[key] = now
            return true
        }
    }
}
