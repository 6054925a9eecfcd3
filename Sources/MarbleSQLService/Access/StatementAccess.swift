internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQL

/// Applies a caller's permissions to statements, whose names stand for tables in any case.
struct StatementAccess: Sendable {
    private let access: TableAccess
    private let database: Database

    private static let subject: String = "this statement"

    init(_ host: any SQLHost) { (access, database) = (host.access, host.database) }

    /// The stored name that a name of SQL stands for now; the name itself if there is no such table.
    private func resolved(_ name: String) -> String {
        access.isUnrestricted ? name : (try? database.outline(of: name))?.name ?? name
    }

    func allows(_ role: FlightRole, table name: String) -> Bool {
        access.allows(role, table: resolved(name))
    }

    func require(
        _ role: FlightRole, table name: String, for what: String = Self.subject
    ) throws(FlightError) {
        try access.require(role, table: resolved(name), writtenAs: name, for: what)
    }

    /// The table that `find` returns for a name. A name that the caller may not read is denied, whether or not it exists.
    func table(
        _ name: String, _ find: () throws(DatabaseError) -> DatabaseState.TableOutline
    ) throws(FlightError) -> DatabaseState.TableOutline {
        let found = Result<DatabaseState.TableOutline, DatabaseError>(catching: find)
        try access.require(
            .reader, table: (try? found.get())?.name ?? name, writtenAs: name, for: Self.subject)
        return try withStatus { () throws(DatabaseError) in try found.get() }
    }

    /// The refusal of a statement that reads one of these names; none if the statement computes the name.
    func denial(ofReading names: [String]) -> FlightError {
        let list: String = names.sorted().map { JSONValue.quoted($0) }.joined(separator: " or ")
        return access.denial(
            .reader, of: names.isEmpty ? "a table" : "table \(list)", for: Self.subject)
    }

    /// Throws unless the caller may make a change. The tables that the statement reads are checked when they are opened.
    func check(_ change: SQLChange) throws(FlightError) {
        switch change {
        case .object(.use): return
        case .object(.createSchema(let name, _)), .object(.dropSchema(let name, _, _)):
            return try access.require(change.requiredRole, schema: name, for: Self.subject)
        default: break
        }
        // Only the catalog knows the index's table, which is checked when it is found.
        if case .index(.drop) = change { return }
        guard let table = change.table else {
            return try access.requireClusterWide(change.requiredRole, for: Self.subject)
        }
        try require(change.requiredRole, table: table)
        if case .rename(_, let name, _) = change { try require(.writer, table: name) }
        if case .object(.renameView(_, let name, _)) = change { try require(.writer, table: name) }
    }

    /// Throws unless the caller may write all tables of a transaction. Its credentials may have changed since the statements.
    func check(_ commit: Commit) throws(FlightError) {
        for table in commit.writes.map(\.table) + commit.emptiedTables {
            try access.require(.writer, table: table, for: "writing rows")
        }
    }
}
