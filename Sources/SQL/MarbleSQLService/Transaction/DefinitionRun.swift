internal import MarbleDB
internal import MarbleFlight

/// Runs DDL beside a client's transaction.
///
/// DDL on a permanent object commits the transaction. DDL on a temporary object leaves it open: no other client sees the object,
/// so the transaction can add it to its snapshot without an effect on isolation. For the exception, see
/// `SQLTransaction.outlastsTemporaryDefinition`.
struct DefinitionRun: Sendable {
    let sql: SQLService
    let transaction: SQLTransaction?

    /// - Parameters:
    ///   - definition: nil for a permanent object.
    ///   - body: runs the DDL with a service whose `commitImplicitly` suits the object.
    func perform(
        _ definition: TemporaryDefinition?, _ body: (SQLService) async throws -> Int64
    ) async throws -> Int64 {
        func run(_ service: SQLService) async throws -> Int64 {
            guard let transaction else { return try await body(service) }
            let commitCount = transaction.commitCount
            let definitionCount = transaction.definitionCount
            func noteEffect(mayBeApplied: Bool) {
                let hasBegun = transaction.definitionCount != definitionCount
                if mayBeApplied, let target = definition?.target {
                    transaction.note(target.step, of: target.name, isApplied: hasBegun)
                }
                if transaction.commitCount != commitCount {
                    transaction.noteLastingEffect(
                        "the transaction's earlier statements were committed")
                } else if mayBeApplied, hasBegun, definition?.alteredTables.isEmpty != true {
                    transaction.noteLastingEffect(LastingEffects.definition)
                }
            }
            do {
                let rowCount = try await body(service)
                noteEffect(mayBeApplied: true)
                if definition == nil, transaction.definitionCount != definitionCount {
                    // A full disk or a change of leader may have prevented the marker before the DDL.
                    try? await EffectMarking(sql: sql).mark(transaction)
                }
                return rowCount
            } catch {
                let status = sql.host.status(of: error)
                noteEffect(
                    mayBeApplied: status.reason == .outcomeUnknown
                        || [.cancelled, .deadlineExceeded].contains(status.code))
                throw error
            }
        }
        guard let definition, let session = sql.session else { return try await run(sql) }
        var service: SQLService = sql
        service.temporaryDefinition = definition
        sql.resources.nameSessions.setHasTemporaryObjects(true, of: session)
        let rowCount: Int64
        do { rowCount = try await run(service) } catch {
            // A part of the statement may have taken effect.
            try? await finish(definition, in: session)
            throw error
        }
        try await finish(definition, in: session)
        return rowCount
    }

    /// Shows the result to the session and its transaction, even if the call was cancelled.
    private func finish(_ definition: TemporaryDefinition, in session: NameSession) async throws {
        do {
            try await Task { try await catchUp(with: definition, in: session) }.value
        } catch {
            guard let transaction, transaction.hasSnapshot else { return }
            sql.resources.transactions.abort(transaction)
            throw FlightError(
                .notFound,
                "the statement has taken effect, but its transaction was rolled back, because the node couldn't read the result. Roll back, and begin another one",
                reason: .transactionNotFound, cause: error)
        }
    }

    private func catchUp(with definition: TemporaryDefinition, in session: NameSession) async throws
    {
        try await sql.host.linearize()
        let catalog: SharedCatalog = sql.host.database.catalog
        let names: [String] = catalog.temporaryNames.filter { $0.session == session.id }
            .map(\.stored)
        sql.resources.nameSessions.setHasTemporaryObjects(
            !names.isEmpty || !catalog.objects.owned(bySession: session.id).isEmpty, of: session)
        guard let transaction, transaction.hasSnapshot else { return }
        let later: DatabaseState = try await sql.host.state(of: names).byOwnNames
        transaction.adopt {
            $0.adoptObjects(ofSession: session.id, from: later, removed: definition.removedTable)
        }
    }
}
