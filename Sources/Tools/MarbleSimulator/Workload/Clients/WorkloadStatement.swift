internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment

/// A statement outside a transaction, which the engine retries. Each attempt computes its changes from the rows of a new snapshot.
///
/// Only the last attempt enters the history. If an earlier one took effect too, no request would explain its log entry.
/// Faults seldom hide the outcome of a commit and still leave time for another attempt, so some answers are lost on purpose.
final class WorkloadStatement: StatementAttempt, @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private let table: String
    private let node: SimulatedCluster.Node
    private let context: WorkloadContext
    private let draws: WorkloadDraws
    private var attemptCount: Int = 0
    /// Whether the current attempt has committed, and the engine has received an unknown outcome instead.
    private var isAnswerLost: Bool = false
    /// Nil until the current attempt has something to commit.
    private var latest: (transaction: WorkloadTransaction, work: WorkloadTransaction.Work)?

    /// Statements with the same draws select the same rows.
    init(
        on table: String, node: SimulatedCluster.Node, _ context: WorkloadContext,
        _ draws: WorkloadDraws
    ) {
        (self.table, self.node, self.context, self.draws) = (table, node, context, draws)
    }

    func run() async {
        let start = context.start(on: node)
        var answer = await node.perform(timeout: WorkloadContext.timeout) { [self] engine in
            _ = try await engine.statements.run {
                try await engine.node.barrier.linearize()
            } begin: { _ in
                (attemptCount, latest, isAnswerLost) = (attemptCount + 1, nil, false)
                return self
            } execute: { _ in
                ((), try await execute(on: engine))
            } send: {
                try await send($0, reservation: $1, on: engine)
            }
        }
        if isAnswerLost, answer != nil { answer = .success(()) }
        if case .failure(let error) = answer, latest == nil || error.reason == .conflict {
            // So few competitors can't exhaust the attempts, so a conflict must never reach the client.
            return context.observe(
                error, of: "attempt \(attemptCount) of a statement on \(table)", since: start
            ) { _ in [] }
        }
        if let latest { latest.transaction.record(latest.work, answer) }
    }

    private func execute(on engine: Engine) async throws -> Commit? {
        var draws = draws
        let transaction = WorkloadTransaction(
            on: table, snapshot: try await engine.reads.state(of: nil), node: node, context)
        guard let work = await transaction.drawWork(&draws) else { return nil }
        // After a timeout, the history has no request for this attempt.
        try Task.checkCancellation()
        latest = (transaction, work)
        return try await transaction.execute(work, on: engine)
    }

    private func send(_ commit: Commit, reservation: WriteGate.ReservationID?, on engine: Engine)
        async throws -> Int64
    {
        let rowCount = try await engine.transactions.commit(commit, reservation: reservation)
        if attemptCount > 1, latest?.work.updatesRows == true {
            context.history.count("retried updates")
        }
        if reservation != nil {
            context.history.count(
                attemptCount > 2 ? "commits with reserved tables" : "commits with reserved reads")
        }
        // This draws no random number and releases no reservation, so it changes only the runs of an engine that retries.
        if reservation == nil, context.cluster.committedIndex.isMultiple(of: 2) {
            isAnswerLost = true
            context.history.count("statements with lost answers")
            throw EngineError(.unavailable, "the answer was lost", reason: .outcomeUnknown)
        }
        return rowCount ?? 0
    }

    // MARK: StatementAttempt

    var isDraftedByEstimate: Bool { false }

    /// An attempt conflicts before its commit only if a definition has changed. It then retries without a reservation.
    func reads() -> ReadSet? { nil }

    /// `WorkloadTransaction` has already converted such errors.
    func diagnose(_ error: any Error) -> any Error { error }
}
