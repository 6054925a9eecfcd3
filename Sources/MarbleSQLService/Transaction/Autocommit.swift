internal import MarbleDB
internal import MarbleFlight

/// Runs a statement outside a transaction until it commits.
///
/// The first attempt is optimistic. After a conflict, the statement reserves what it read at the leader, so that overlapping
/// writes wait for its next attempt. If that isn't enough, because the rows that it reads have changed or the change history is
/// too short, it reserves the whole tables.
struct Autocommit: Sendable {
    let host: any SQLHost
    let context: FlightCallContext

    /// Only a leader without reservations, or a table that is altered continuously, gets a statement near this limit.
    private static let attemptCountMax = 100
    /// A node that fails while it holds a reservation delays overlapping writes for at most this long.
    private static let reservationDurationMax = Duration.seconds(300)

    /// - Parameter attempt: runs the statement in a scope, and returns its result and what has to be committed.
    /// - Returns: the result, and how many rows the commit changed.
    func run<Result>(
        _ attempt: (StatementScope) async throws -> (result: Result, commit: Commit?)
    ) async throws -> (result: Result, rowCount: Int64) {
        var reservation: WriteGate.ReservationID?
        defer { if let reservation { host.release(reservation) } }
        var failureCount = 0
        var hasLostShard = false
        var draftsByEstimate = true
        while true {
            try await host.linearize()
            let start = ContinuousClock.now
            let scope = StatementScope(host, draftsByEstimate: draftsByEstimate)
            var reads: ReadSet?
            do {
                let (result, commit) = try await attempt(scope)
                guard let commit else { return (result, 0) }
                reads = commit.reads
                let rowCount = try await BlockingExecutor.run(
                    if: commit.isLengthy(in: host.database)
                ) { try await host.commit(commit, reservation: reservation, context) }
                reservation = nil
                return (result, rowCount)
            } catch let error as FlightError
                where error.reason == .shardUnavailable && reads == nil && !hasLostShard
            {
                // A node may have failed while the statement read its shards, and a new snapshot uses other replicas.
                hasLostShard = true
                continue
            } catch  where scope.isDraftedByEstimate && reason(of: error) == .diskFull {
                // A full disk still accepts deletes that are logged directly.
                draftsByEstimate = false
                continue
            } catch {
                failureCount += 1
                // Further attempts would block other writers, and outlast their reservations too.
                let isTooSlow: Bool =
                    reservation != nil && ContinuousClock.now - start > Self.reservationDurationMax
                guard failureCount < Self.attemptCountMax, !isTooSlow,
                    await isTransient(scope.diagnose(error))
                else {
                    throw error
                }
            }
            try Task.checkCancellation()
            if let ended = reservation.take() { host.release(ended) }
            if reads == nil { reads = try await scope.reads() }
            if let reads {
                let duration = (.seconds(1) + (ContinuousClock.now - start) * 4) * failureCount
                reservation = try await host.reserve(
                    failureCount == 1 ? reads : reads.widened,
                    for: min(duration, Self.reservationDurationMax))
            }
            if reservation == nil {
                try await Task.sleep(for: .milliseconds(Int.random(in: 0...min(failureCount, 20))))
            }
        }
    }

    /// Whether an attempt had no effect, and failed only because of a concurrent change.
    private func isTransient(_ error: any Error) -> Bool {
        [.conflict, .tableAltered].contains(reason(of: error))
    }

    private func reason(of error: any Error) -> ErrorReason? {
        (error as? FlightError)?.reason ?? (error as? DatabaseError)?.reason
    }
}
