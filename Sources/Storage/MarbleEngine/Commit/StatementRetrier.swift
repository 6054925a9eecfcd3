package import MarbleDB

/// Runs a statement outside a transaction until it commits, as its `RetryPolicy` decides.
package struct StatementRetrier: Sendable {
    let router: CommitRouter

    private var node: NodeContext { router.pipeline.node }

    /// - Parameters:
    ///   - linearize: waits until this node has all acknowledged writes.
    ///   - begin: creates an attempt after that.
    ///   - execute: runs the statement, and returns its result and what has to be committed.
    ///   - send: commits that, which ends the reservation.
    /// - Returns: the result, and how many rows the commit changed.
    /// - Throws: the last error of one of the closures, or an `EngineError`.
    package func run<Attempt: StatementAttempt, Value>(
        linearize: () async throws -> Void,
        begin: (_ draftsByEstimate: Bool) -> Attempt,
        execute: (Attempt) async throws -> (result: Value, commit: Commit?),
        send: (Commit, WriteGate.ReservationID?) async throws -> Int64
    ) async throws -> (result: Value, rowCount: Int64) {
        var policy = RetryPolicy()
        var reservation: WriteGate.ReservationID?
        defer { release(reservation) }
        while true {
            try await linearize()
            let start = node.runtime.now
            let attempt = begin(policy.draftsByEstimate)
            var reads: ReadSet?
            do {
                let (result, commit) = try await execute(attempt)
                guard let commit else { return (result, 0) }
                reads = commit.reads
                let rowCount = try await send(commit, reservation)
                reservation = nil
                return (result, rowCount)
            } catch {
                let isAvoidable = policy.avoid(
                    error, wasCommitting: reads != nil,
                    isDraftedByEstimate: attempt.isDraftedByEstimate)
                if isAvoidable { continue }
                guard
                    policy.countFailure(
                        after: node.runtime.now - start, wasReserved: reservation != nil),
                    RetryPolicy.isTransient(await attempt.diagnose(error))
                else { throw error }
            }
            try Task.checkCancellation()
            release(reservation.take())
            if reads == nil { reads = try await attempt.reads() }
            if let reads {
                reservation = try await reserve(
                    policy.reservesTables ? reads.widened : reads,
                    for: policy.reservationDuration(after: node.runtime.now - start))
            }
            if reservation == nil {
                try await node.runtime.sleep(for: policy.pause(random: node.runtime.random()))
            }
        }
    }

    private func reserve(_ reads: ReadSet, for duration: Duration) async throws(EngineError)
        -> WriteGate.ReservationID?
    {
        do { return try await router.reserve(reads, for: duration) } catch {
            let error = EngineError(answering: error)
            // The statement has had no effect, and its next attempt finds out whether there is a leader.
            guard error.code == .unavailable else { throw error }
            return nil
        }
    }

    /// The release has its own task, so that it also reaches the leader after a cancellation.
    private func release(_ reservation: WriteGate.ReservationID?) {
        if let reservation { node.runtime.spawn { await router.release(reservation) } }
    }
}
