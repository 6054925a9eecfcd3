package import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// The table or materialized view that a name stands for in a session, for the statements that an adapter runs itself.
package struct NamedTable: Sendable {
    package let storedName: String
    package let schema: ArrowSchema

    /// Nil for an ordinary view or a system table. Throws if the table is missing, or the caller may not read it.
    package init?(_ name: [String], _ session: SQLSession) async throws {
        let sql = session.sql
        try await sql.host.linearize()
        let stored: String
        do throws(SQLError) { stored = try sql.resolver.path.written(name) } catch {
            guard error.code == .invalid else { throw error.status }
            return nil
        }
        guard SystemTableName.name(ofStored: stored) == nil else { return nil }
        try StatementAccess(sql.host).require(.reader, table: stored)
        guard sql.host.database.catalog.objects.object(.view, named: stored) == nil else {
            return nil
        }
        let table = try await sql.showingOwnNames { try sql.table(stored) }
        (storedName, schema) = (table.name, table.schema)
    }

    package var isTemporary: Bool { QualifiedName.isTemporary(storedName) }

    /// Lets a view catch up, if the session has `wait_for_views`.
    package func waitForView(in session: SQLSession) async throws {
        try await ViewWait(session.sql)?.wait(in: nil) { _ in [storedName] }
    }
}
