internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Runs a `SQLTypeChange`.
///
/// A definition is stored in terms of DuckDB's own types, and a column has a copy of it. No stored value therefore depends on
/// a name.
struct TypeChangeRun: Sendable {
    let objects: ObjectChangeRun
    let change: SQLTypeChange
    let parameters: ArrowRecordBatch?

    private var sql: SQLService { objects.sql }
    private var host: any SQLHost { sql.host }
    private var old: CatalogObject? {
        host.database.catalog.objects.object(.type, named: change.name)
    }

    /// The caller has linearized, and checked the client's role for the name.
    func perform() async throws {
        switch change.action {
        case .create(let definition, let query, let isReplacing):
            if old != nil, change.isConditional { return }
            if old == nil { try TemporaryLimits.checkRoom(for: change.name, in: sql) }
            let expanded: String = try await expanded(definition, query: query)
            if isReplacing { try checkUnused(remedy: "drop or alter that first") }
            let type = CatalogObject(kind: .type, name: change.name, definition: expanded)
            try await apply(.define(type, isReplacing: isReplacing), ignoring: .objectExists)
        case .drop(let isCascading):
            if isCascading { try await dropUsers() }
            try checkUnused(remedy: "drop or alter that first, or drop the table too with CASCADE")
            try await apply(
                .drop(.type, name: change.name, isCascading: false), ignoring: .objectNotFound)
        }
    }

    /// - Parameter reason: the refusal that `IF [NOT] EXISTS` suppresses, if another client was faster.
    private func apply(_ object: ObjectChange, ignoring reason: ErrorReason) async throws {
        try await objects.apply(object, ignoring: change.isConditional ? reason : nil)
    }

    /// The type as DuckDB prints it, which names no other type and no table.
    private func expanded(_ definition: SQLText, query: SQLText?) async throws -> String {
        let name = objects.ownName(of: change.name)
        let search = SQLSearchSteps(
            preparations: [],
            result: """
                SELECT typeof(NULL::marble_type), EXISTS (FROM system.main.duckdb_types() \
                WHERE database_name = 'system' AND lower(type_name) = lower(\(name.sqlText)))
                """, reads: query?.description, tables: [])
        if query != nil {
            try await ViewWait(sql)?.wait(in: objects.transaction) { _ in sql.names.tables }
        }
        var scope: StatementScope?
        if let transaction = objects.transaction, query != nil {
            scope = try await StatementScope(host, in: transaction)
        }
        let found: ArrowRecordBatch = try await sql.process.findRows(
            "CREATE TEMP TYPE marble_type AS \(definition)", search, parameters, in: scope)
        guard found.rowCount == 1, found.columns[1].value(at: 0) == .bool(false),
            case .text(let text) = found.columns[0].value(at: 0)
        else {
            throw FlightError(
                .alreadyExists, "\"\(name)\" is the name of a built-in type; choose another name",
                reason: .objectExists)
        }
        guard !text.utf8.contains(0) else {
            throw FlightError(
                .invalidArgument, "a label of an ENUM can't contain a NUL character; remove it")
        }
        return text
    }

    /// The permanent tables that need the type, each with a column that does.
    private var users: [(table: String, column: String)] {
        guard let old else { return [] }
        return host.database.tables.compactMap { table in
            table.schema.fields.first {
                NamedTypes.names(of: $0).map(\.exact).contains(old.name.exact)
            }.map { (table.name, $0.name) }
        }
    }

    private func checkUnused(remedy: String) throws(FlightError) {
        guard let (table, column) = users.first else { return }
        let user: String =
            host.access.allows(.reader, table: table)
            ? "column \"\(column)\" of table \"\(table)\"" : "a table that the caller may not read"
        throw FlightError(
            .failedPrecondition, "type \"\(change.name)\" is in use by \(user); \(remedy)",
            reason: .objectInUse)
    }

    private func dropUsers() async throws {
        let tables: [String] = users.map(\.table)
        guard !tables.isEmpty else { return }
        try await objects.commitTransaction(beforeCascadeTo: tables, using: "type")
        for table in tables { try await host.apply(.drop(table: table)) }
        try await host.linearize()
    }
}
