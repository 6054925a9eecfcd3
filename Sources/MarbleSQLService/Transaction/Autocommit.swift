internal import MarbleDB
internal import MarbleFlight

/// Has the node run a statement outside a transaction until it commits, with a new scope for each attempt.
struct Autocommit: Sendable {
    let host: any SQLHost
    let context: FlightCallContext

    func run<Result>(
        _ attempt: (StatementScope) async throws -> (result: Result, commit: Commit?)
    ) async throws -> (result: Result, rowCount: Int64) {
        try await host.autocommit(
            context, begin: { StatementScope(host, draftsByEstimate: $0) }, execute: attempt)
    }
}

extension StatementScope: StatementAttempt {}
