internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Runs a `CREATE INDEX` or a `DROP INDEX`.
struct IndexChangeRun {
    let objects: ObjectChangeRun

    private var sql: SQLService { objects.sql }
    private var database: Database { sql.host.database }

    func perform(_ change: SQLIndexChange) async throws {
        switch change {
        case .create(let name, let table, let columns, let isUnique, let ifNotExists):
            // Whether the table could have the index doesn't matter if its name is taken.
            let outline = try sql.table(table)
            let stored: String = outline.name
            if ifNotExists, !database.catalog.tables(withIndex: name, prefix: stored).isEmpty {
                return
            }
            // A statement may list a column twice, in any spelling.
            var seen: Set<ExactText> = []
            let distinct = columns.filter {
                seen.insert((outline.schema[sqlName: $0]?.name ?? $0).exact).inserted
            }
            let index = TableIndex(name: name, columns: distinct)
            try await objects.apply(
                .index(table: stored, IndexChange(isUnique ? .addUniqueIndex : .addIndex, index)),
                ignoring: ifNotExists ? .objectExists : nil)
        case .drop(let name, let prefixes, let ifExists):
            guard let table = try table(withIndex: name, prefixes) else {
                if ifExists { return }
                throw IndexChange.noIndex(name).status
            }
            try StatementAccess(sql.host).require(.admin, table: table)
            let foreignKeys = ForeignKeyRun(objects: objects)
            let referring = foreignKeys.keys(to: table)
            try await objects.apply(
                .index(table: table, IndexChange(.dropIndex, TableIndex(name: name, columns: []))),
                ignoring: ifExists ? .objectNotFound : nil)
            await foreignKeys.reportDropped(among: referring)
        }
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
