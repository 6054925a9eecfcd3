internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Runs a `CREATE INDEX`, a `DROP INDEX` or an `ALTER TABLE … ADD UNIQUE`.
struct IndexChangeRun {
    let sql: SQLService
    /// Applies a change, after it has committed the client's transaction.
    let apply: (CatalogChange) async throws -> Void

    private var database: Database { sql.host.database }

    func perform(_ change: SQLIndexChange) async throws {
        switch change {
        case .create(let name, let table, let columns, let isUnique, let ifNotExists):
            // Whether the table could have the index doesn't matter if its name is taken.
            let stored: String = try sql.table(table).name
            if ifNotExists, !database.catalog.tables(withIndex: name, prefix: stored).isEmpty {
                return
            }
            let index = TableIndex(name: name, columns: columns)
            try await submit(
                IndexChange(isUnique ? .addUniqueIndex : .addIndex, index), to: table,
                ignoring: ifNotExists ? .objectExists : nil)
        case .addUnique(let name, let table, let columns, let ifExists):
            try await submit(
                IndexChange(.addUnique, TableIndex(name: name, columns: columns)), to: table,
                ignoring: ifExists ? .tableNotFound : nil)
        case .drop(let name, let prefixes, let ifExists):
            guard let table = try table(withIndex: name, prefixes) else {
                if ifExists { return }
                throw IndexChange.noIndex(name).status
            }
            try StatementAccess(sql.host).require(.admin, table: table)
            try await submit(
                IndexChange(.dropIndex, TableIndex(name: name, columns: [])), to: table,
                ignoring: ifExists ? .objectNotFound : nil)
        }
    }

    private func submit(_ change: IndexChange, to table: String, ignoring reason: ErrorReason?)
        async throws
    {
        do { try await apply(.index(table: sql.table(table).name, change)) } catch let error
            as FlightError where reason != nil && error.reason == reason
        {}
    }

    /// The stored name of the table that has an index, among those that the caller may read.
    private func table(withIndex name: String, _ prefixes: [String]) throws(FlightError) -> String?
    {
        for prefix in prefixes {
            let tables: [String] = database.catalog.tables(withIndex: name, prefix: prefix).filter {
                (try? sql.table($0)) != nil
            }
            guard tables.count <= 1 else {
                throw FlightError(
                    .failedPrecondition,
                    "the tables \"\(tables[0])\" and \"\(tables[1])\" both have an index \"\(name)\", because one was created from the schema of the other; remove it from one of them with drop_index of the action alter_table"
                )
            }
            if let table = tables.first { return table }
        }
        return nil
    }
}
