/// One run of a statement outside a transaction. If it fails, the engine uses it to plan the next one.
package protocol StatementAttempt {
    /// Whether it has a draft only because of the estimated size of its previous values.
    var isDraftedByEstimate: Bool { get }

    /// What it has read so far; nil before its first read.
    func reads() async throws -> ReadSet?

    /// Returns a conflict if an outdated definition may have caused the error, and otherwise the error itself.
    func diagnose(_ error: any Error) async -> any Error
}
