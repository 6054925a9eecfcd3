internal import MarbleConnector
internal import MarbleSink

/// Refuses a statement after which the action of a foreign key, such as `CASCADE`, changes rows that the source has kept.
struct CascadeGuard {
    let rules: TargetRules
    let target: RelationName
    let connection: PostgresConnection
    /// Otherwise smaller transactions may avoid the action.
    let isOneCommit: Bool

    /// - Parameter parts: the number of rows in each part of the statement.
    func check<Value>(_ parts: [RowChange.Part: Int], _ statement: () async throws -> Value)
        async throws -> Value
    {
        let expected = parts.filter { $0.key.kind != .insert }.values.reduce(0, +)
        guard expected > 0 else { return try await statement() }
        if rules.cascadesUpdatesAsDeletes, parts.keys.contains(where: { $0.kind == .insert }) {
            throw refusal(
                "the source has no key, so an update arrives as a delete and an insert, and a foreign key would pass that delete on from \(target.sql) to another table; drop that constraint, and run the command once with --key and --recopy before you add it again"
            )
        }
        guard let key = rules.cyclicKey else { return try await statement() }
        let before = try await changeCount()
        let value = try await statement()
        guard try await changeCount() - before <= expected else {
            throw refusal(
                "the action of the foreign key \(key.identifier)\(rules.hasTriggers ? ", or a trigger," : "") would change rows of \(target.sql) that the source has kept; remove that action, or correct the source and \(SinkPlan.remedy)"
            )
        }
        return value
    }

    /// An action runs in a statement of its own, so only the server's statistics include its rows.
    private func changeCount() async throws -> Int {
        guard let counts = try await WriteCounts.read(of: target, on: connection) else {
            throw ConnectorError(
                "the action of a foreign key can change \(target.sql), and the sink cannot detect that without track_counts; enable that setting in PostgreSQL"
            )
        }
        return counts.changed
    }

    private func refusal(_ message: String) -> any Error {
        isOneCommit
            ? ConnectorError(message)
            : SinkConflict(ConnectorError(message), awaitsOtherWriter: false)
    }
}
