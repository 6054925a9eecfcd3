internal import MarbleConnector

/// Either side has changed since a plan was made, so the session needs a new plan.
struct OutdatedPlan: Error {
    /// Whether a copy was abandoned to let the change happen.
    var hasYielded: Bool = false
}

/// An error that stops only one table.
struct TableFailure: Error {
    var entry: TablePlan.Entry
    /// The cause and the remedy.
    var message: String
    /// How long the attempt has delayed the other tables.
    var cost: Duration

    /// Turns the lasting errors of some work into failures of a table.
    static func attributing<Value>(to entry: TablePlan.Entry, _ body: () async throws -> Value)
        async throws -> Value
    {
        let start = ContinuousClock.now
        do { return try await body() } catch {
            try Task.checkCancellation()
            let failure = ConnectorError(upstream: error)
            guard !failure.isTransient, !(error is OutdatedPlan) else { throw error }
            throw TableFailure(entry: entry, message: failure.description, cost: .now - start)
        }
    }
}
