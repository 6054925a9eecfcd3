internal import MarbleDB
internal import MarbleEnvironment

/// Decides whether and how a statement outside a transaction runs again after a failure.
///
/// The first attempt is optimistic. After a conflict, the statement reserves what it read at the leader, so that overlapping
/// writes wait for its next attempt. If that isn't enough, because the rows that it reads have changed or the change history is
/// too short, it reserves the whole tables.
struct RetryPolicy {
    /// Whether the next attempt may draft its rows because of an estimate.
    private(set) var draftsByEstimate: Bool = true
    private var hasLostShard: Bool = false
    private var failureCount: Int = 0

    /// Only a leader without reservations, or a table that is altered continuously, gets a statement near this limit.
    private static let attemptCountMax: Int = 100
    private static let reservationDurationMax: Duration = .milliseconds(
        CommitRouter.reservationMillisecondsMax)

    /// Whether an attempt had no effect, and failed only because of a concurrent change.
    static func isTransient(_ error: any Error) -> Bool {
        [.conflict, .tableAltered].contains(reason(of: error))
    }

    /// Returns whether the next attempt can avoid an error. It then begins at once, and the failure doesn't count.
    mutating func avoid(_ error: any Error, wasCommitting: Bool, isDraftedByEstimate: Bool) -> Bool
    {
        if Self.status(of: error)?.reason == .shardUnavailable, !wasCommitting {
            // A node may have failed while the statement read its shards, and a new snapshot uses other replicas.
            return !exchange(&hasLostShard, with: true)
        }
        // A full disk still accepts deletes that are logged directly.
        return isDraftedByEstimate && Self.reason(of: error) == .diskFull
            && exchange(&draftsByEstimate, with: false)
    }

    /// Returns whether the limits permit another attempt.
    mutating func countFailure(after elapsed: Duration, wasReserved: Bool) -> Bool {
        failureCount += 1
        // Further attempts would block other writers, and outlast their reservations too.
        let isTooSlow = wasReserved && elapsed > Self.reservationDurationMax
        return failureCount < Self.attemptCountMax && !isTooSlow
    }

    /// Whether the next attempt reserves whole tables instead of the rows that the last one read.
    var reservesTables: Bool { failureCount > 1 }

    /// - Parameter elapsed: the duration of the last attempt.
    func reservationDuration(after elapsed: Duration) -> Duration {
        precondition(failureCount > 0, "the first attempt reserves nothing")
        return min((.seconds(1) + elapsed * 4) * failureCount, Self.reservationDurationMax)
    }

    /// The delay before an attempt without a reservation.
    func pause(random: UInt64) -> Duration {
        .milliseconds(random % UInt64(min(failureCount, 20) + 1))
    }

    private static func status(of error: any Error) -> EngineError? {
        error as? EngineError ?? (error as? any EngineErrorConvertible)?.engineError
    }

    private static func reason(of error: any Error) -> ErrorReason? {
        status(of: error)?.reason ?? (error as? DatabaseError)?.reason
    }
}
