package import MarbleSQLSyntax

/// Turns what a client has written into tickets, which are in DuckDB's dialect. It changes nothing.
package struct StatementTranslator {
    let session: SQLSession
    let transaction: String?

    package init(_ session: SQLSession, in transaction: String?) {
        (self.session, self.transaction) = (session, transaction)
    }

    /// The tree of a statement that the client's connection runs itself; nil for one that needs a ticket.
    package func sessionStatement(_ sql: SQLText) throws(SQLError) -> StatementTree? {
        try StatementTree(
            session: sql, dialect: session.caller.dialect, objects: SessionObjects(session))
    }

    /// The ticket of a statement that has no parameters, and isn't described.
    package func ticket(for written: String) async throws -> SQLTicket {
        let translation = try await DialectRun(translator: self).translate(
            written, parameterTypes: [])
        var ticket: SQLTicket = try await ticket(respelling: translation.text, of: written)
        (ticket.jsonColumns, ticket.assumed) = (translation.jsonColumns, translation.assumed)
        return ticket
    }

    /// The same for a text that has DuckDB's meaning, and may still have PostgreSQL's spellings.
    func ticket(respelling text: String, of written: String) async throws -> SQLTicket {
        let (sites, edits) = try await LiteralTyping(translator: self).edits(of: text, of: written)
        var ticket = SQLTicket(sql: sites.statement { edits[$0] }, transaction: transaction)
        ticket.origin = SQLTicket.Origin(text: written, notices: sites.notices)
        return ticket
    }
}
