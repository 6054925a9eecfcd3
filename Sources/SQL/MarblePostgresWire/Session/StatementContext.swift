internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax

/// What one statement runs with.
struct StatementContext {
    /// `TransactionBlock` runs these statements itself, so one that reaches the service is enclosed in another.
    private struct NoControl: SQLTransactionControl {
        private var refusal: WireError {
            WireError(.syntaxError, "a transaction can't begin or end inside another statement")
        }

        func begin(_ mode: SQLTransactionMode, in transaction: String?) throws -> String {
            throw refusal
        }
        func end(_ transaction: String?, commits: Bool) async throws -> Int64 { throw refusal }
    }

    let session: SQLSession
    let transaction: String?
    /// The client's portals may keep a context.
    unowned let client: ClientState

    var style: TextStyle { client.settings.style }
    var connection: ClientConnection { client.connection }
    var services: WireServices { client.services }

    var translator: StatementTranslator { StatementTranslator(session, in: transaction) }

    func portal(for statement: PreparedStatement) -> SQLPortal {
        let portal = session.portal(for: statement, control: NoControl())
        portal.warn = { [unowned client] in client.notify(WireError(.warning, $0)) }
        return portal
    }

    /// Starts a query.
    func query(_ sql: String) async throws -> (schema: ArrowSchema, rows: any RowSource) {
        let statement = try await session.prepare(translator.ticket(for: sql))
        guard statement.isQuery else {
            throw WireError(
                .featureNotSupported,
                "the enclosed statement must be a query; run a change on its own")
        }
        let rows = portal(for: statement)
        _ = try await rows.fetch(rowCountMax: 0) { _ in }
        let schema: ArrowSchema = rows.schema ?? ArrowSchema([])
        return (style.reported(schema, jsonColumns: statement.ticket.jsonColumns), rows)
    }
}
