internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Applies a caller's permissions to statements, whose names stand for tables in any case.
struct StatementAccess: Sendable {
    private let access: TableAccess
    private let database: Database

    private static let subject: String = "this statement"

    init(_ host: any SQLHost) { (access, database) = (host.access, host.database) }

    /// The stored names that a name of SQL may stand for now.
    ///
    /// Only tables are found in another case of letters beyond ASCII. Views, types and new tables then have the name as it is
    /// written, which may be in another schema.
    private func resolved(_ name: String, in namespace: SQLNamespace = .relations) -> [String] {
        guard !access.isUnrestricted else { return [name] }
        let object: String? = database.catalog.objects.object(namespace.kind, named: name)?
            .name
        guard namespace == .relations, let table = try? database.catalog.outline(of: name).name
        else {
            return [object ?? name]
        }
        return table.sqlKey == name.sqlKey && object == nil ? [table] : [table, object ?? name]
    }

    func allows(_ role: FlightRole, table name: String) -> Bool {
        resolved(name).allSatisfy { access.allows(role, table: $0) }
    }

    func require(
        _ role: FlightRole, table name: String, in namespace: SQLNamespace = .relations,
        for what: String = Self.subject
    ) throws(FlightError) {
        for stored in resolved(name, in: namespace) {
            try access.require(role, table: stored, writtenAs: name, for: what)
        }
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

    /// The refusal of a statement for which DuckDB has missed a table; nil if that is one that the caller may read.
    ///
    /// - Parameters:
    ///   - tables: the tables that the statement is known to read.
    ///   - withheld: the names that the SQL process hasn't got, which may be those of common table expressions.
    func denial(ofReading tables: [String], withheld: [String]) -> FlightError? {
        let tables = tables.filter { SystemTableName.name(ofStored: $0) == nil }
        let denied: [String] = tables.filter { !allows(.reader, table: $0) }
        guard
            !denied.isEmpty || tables.allSatisfy({ (try? database.catalog.outline(of: $0)) != nil })
        else { return nil }
        let names: [String] = Set(denied.isEmpty ? withheld : denied).sorted().map {
            JSONValue.quoted($0)
        }
        let subject: String = names.isEmpty ? "a table" : "table \(names.joined(separator: " or "))"
        return access.denial(.reader, of: subject, for: Self.subject)
    }

    /// Throws unless the caller may make a change. The tables that the statement reads are checked when they are opened.
    func check(_ change: StatementTree) throws(FlightError) {
        switch change {
        case .setting(.setTimeZone), .setting(.setWaitForViews): return
        case .setting(.use(let schemas)):
            for schema in schemas where schema.sqlKey != QualifiedName.defaultSchema.sqlKey {
                try access.requireShown(schema: schema)
            }
            return
        case .type(let type):
            return try require(change.requiredRole, table: type.name, in: .types)
        case .object(.sequence(let sequence)):
            return try require(change.requiredRole, table: sequence.name, in: .sequences)
        case .object(.createSchema(let name, _)), .object(.dropSchema(let name, _, _)):
            return try access.require(change.requiredRole, schema: name, for: Self.subject)
        case .object(.dropMaterializedView(let name, _, _)):
            let views: MaterializedViews = database.catalog.views
            if views.named(name).contains(where: { access.allowsDropping($0, in: views) }) {
                return
            }
        // Only the catalog knows the index's table, which is checked when it is found.
        case .index(.drop): return
        case .object, .index, .create, .drop, .alter, .rows, .truncate: break
        // No caller has these checked here. The check below would deny all but a cluster-wide role.
        case .query, .session, .configuration, .copy, .subscribe, .empty: break
        }
        guard let table = change.table else {
            return try access.requireClusterWide(change.requiredRole, for: Self.subject)
        }
        try require(change.requiredRole, table: table)

        if case .alter(let alteration) = change, case .rename(let name) = alteration.action {
            try require(.writer, table: name)
        }
        if case .object(.alterMaterializedView(_, .rename(let name), _)) = change {
            try require(.writer, table: name)
        }
        if case .object(.renameView(_, let name, _)) = change { try require(.writer, table: name) }
    }

    /// Throws unless the caller may write all tables of a transaction. Its credentials may have changed since the statements.
    func check(_ commit: Commit) throws(FlightError) {
        for table in commit.writes.map(\.table) + commit.emptiedTables + commit.drafts.map(\.name)
            + commit.positions.map(\.name)
        {
            try access.require(.writer, table: table, for: "writing rows")
        }
    }
}
