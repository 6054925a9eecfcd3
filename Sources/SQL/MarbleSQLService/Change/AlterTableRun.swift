internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Runs an `ALTER TABLE`.
struct AlterTableRun: Sendable {
    let objects: ObjectChangeRun
    let name: String
    let parameters: ArrowRecordBatch?

    /// DuckDB's functions that return another value for each row.
    private static let volatileFunctions: Set<String> = [
        "random", "uuid", "uuidv4", "uuidv7", "gen_random_uuid", "setseed", "nextval",
    ]

    private var sql: SQLService { objects.sql }
    private var host: any SQLHost { sql.host }
    private var foreignKeys: ForeignKeyRun { ForeignKeyRun(objects: objects) }

    /// - Returns: how many rows a shorter retention period removes.
    func perform(_ action: SQLAlteration.Action) async throws -> Int64 {
        let table = try sql.table(name)
        let current = TableAlteration(sql: sql, table: table)
        switch action {
        case .rename(let other):
            if let existing = try? sql.table(other), existing.id != table.id {
                throw SQLService.tableExists(existing.name, wanted: other)
            }
            try ConnectorGuard(host.access).checkRename(of: table.name)
            try await objects.apply(.rename(table: table.name, to: other))
        case .partition(let key): try await partition(table, by: key)
        case .options(let options):
            let values = options.map { (name: $0.name, text: $0.resolved(in: table.schema).value) }
            return try await objects.apply(.options(table: table.name, values))
        case .column(let change):
            if change.dropsWatermark, table.options.watermark != nil,
                !table.schema.fields.contains(where: { $0.name.lowercased() == "watermark" })
            {
                return try await objects.apply(
                    .options(table: table.name, [("watermark_column", nil)]))
            }
            if change.name == nil {
                await FollowingViews(sql: sql, relation: table.name).releaseUnusedColumns(
                    where: SQLTableUse(change.action.description).mentions)
            }
            try await perform(change, on: current)
        case .retype(let retyping):
            try await ColumnTypeRun(objects: objects, retyping: retyping, name: name).perform()
        case .setDefault(let column, let expression):
            try await redefine { try await $0.settingDefault(of: column, to: expression) }
        case .setNullable(let column, let isNullable):
            if !isNullable { try await current.checkValues(of: [column], in: objects.transaction) }
            try await redefine { try $0.settingNullable(column, to: isNullable) }
        case .identity(let column, let change):
            try await redefine { try $0.changingIdentity(of: column, by: change) }
        case .addPrimaryKey(let columns, let name):
            try foreignKeys.names(in: ProposedTable(table), adding: [name])
            if table.primaryKey.isEmpty {
                try await current.checkValues(of: columns, areUnique: true, in: objects.transaction)
            }
            try await rebuild { try $0.settingPrimaryKey(columns, named: name) }
        case .addUnique(let columns, let name):
            let change = IndexChange(.addUnique, TableIndex(name: name, columns: columns))
            try await objects.apply(.index(table: table.name, change))
        case .addCheck(let expression, let name):
            try foreignKeys.names(in: ProposedTable(table), adding: [name])
            try await current.checkRows(satisfy: expression, in: objects.transaction)
            try await rebuild { try await $0.addingCheck(expression, named: name) }
        case .addForeignKey(let key):
            try await foreignKeys.add(foreignKeys.resolve([key], of: ProposedTable(table))[0])
        case .dropConstraint(let name, let ifExists, let isCascading):
            do {
                try await drop(constraint: name, of: table, isCascading: isCascading)
            } catch let error as FlightError where ifExists && error.reason == .objectNotFound {}
        }
        return 0
    }

    private func partition(_ table: DatabaseState.TableOutline, by key: SQLPartitionKey)
        async throws
    {
        let value = try key.value(for: table.schema, primaryKey: table.primaryKey)
        // The partition key's columns count in the order of the primary key.
        let columns = table.primaryKey.filter(value.split(separator: ",").map(String.init).contains)
        let current = try withStatus { () throws(DatabaseError) in
            try host.database.table(named: table.name).partitionBy
        }
        if current != columns { try await objects.apply(.partition(table: table.name, by: value)) }
    }

    private func perform(_ change: SQLAlteration.ColumnChange, on current: TableAlteration)
        async throws
    {
        var keys = change.declarations.foreignKeys
        if !keys.isEmpty {
            guard let columns = try await current.columns(after: change, parameters) else { return }
            var table = ProposedTable(current.table)
            table.schema = columns.schema
            keys = try foreignKeys.resolve(keys, of: table)
        }
        let calls = change.defaultValue?.calledFunctions ?? []
        if change.declarations.generatesValues || !Self.volatileFunctions.isDisjoint(with: calls) {
            try await rebuild(isCheckedFirst: calls.contains("nextval")) { current in
                let schema = try await current.columns(after: change, parameters)?.schema
                    .declaring(change.declarations, table: current.table.name, sql)
                return try schema.map { try ProposedTable(rebuilding: current.table, $0.fields) }
            }
        } else {
            try await redefine { try await $0.columns(after: change, parameters)?.change }
        }
        try await foreignKeys.add(keys)
    }

    private func drop(
        constraint name: String, of table: DatabaseState.TableOutline, isCascading: Bool
    ) async throws {
        func isMeant(_ other: String) -> Bool { other.sqlKey == name.sqlKey }
        if let key = foreignKeys.keys(of: table.name).first(where: { isMeant($0.value.name) }) {
            return try await foreignKeys.drop(id: key.key)
        }
        func checkUnreferenced(_ columns: [String]) throws {
            if !isCascading { try foreignKeys.checkUnreferenced(table.name, columns: columns) }
        }
        let listed = SQLCatalog.Table(
            table, name: host.database.catalog.objects.name(ofStored: table.name), rowCount: 0)
        if let unique = listed.unique.first(where: { isMeant($0.name) }) {
            try checkUnreferenced(unique.columns)
        } else if !listed.checks.contains(where: { isMeant($0.name) }) {
            // Migrations that were written for PostgreSQL use its name for the key.
            let otherName = listed.declaredPrimaryKeyName ?? "\(listed.name.name)_pkey"
            if !table.primaryKey.isEmpty, isMeant(listed.primaryKeyName) || isMeant(otherName) {
                try checkUnreferenced(table.primaryKey)
                return try await rebuild { try $0.settingPrimaryKey([], named: "") }
            }
            for field in table.schema.fields where isMeant(listed.notNullName(of: field.name)) {
                guard !field.nullable || table.primaryKey.contains(field.name) else { continue }
                return try await redefine { try $0.settingNullable(field.name, to: true) }
            }
        }
        let change = IndexChange(.dropConstraint, TableIndex(name: name, columns: []))
        try await objects.apply(.index(table: table.name, change), isCheckedFirst: true)
    }

    /// Changes only the table's definition.
    ///
    /// - Parameter derive: returns nil if the table stays as it is.
    private func redefine(_ derive: (TableAlteration) async throws -> CatalogChange?) async throws {
        // The commit stays outside of the retries: a conflict there is the transaction's, and ends it.
        if objects.transaction != nil {
            guard let expected = try await retrying(derive) else { return }
            try await objects.commitTransaction(before: expected)
        }
        try await retrying { current in
            guard let change = try await derive(current) else { return }
            // A leader of an earlier release would store what it can't generate.
            if !host.database.membersHave(.generatedValues) { try change.check(in: host.database) }
            try await host.apply(change)
        }
    }

    /// The same for a definition that needs the rows to be copied.
    private func rebuild(
        isCheckedFirst: Bool = false, _ derive: (TableAlteration) async throws -> ProposedTable?
    ) async throws {
        guard let expected = try await retrying(derive) else { return }
        try await objects.commitTransaction(
            before: expected.creation(), isCheckedFirst: isCheckedFirst)
        try await TableRebuild(sql: sql).run(expected.name) { table in
            try await derive(TableAlteration(sql: sql, table: table))
                ?? ProposedTable(rebuilding: table, table.schema.fields)
        }
    }

    /// Runs `body` again if it fails because another client has altered the table.
    private func retrying<Result>(_ body: (TableAlteration) async throws -> Result) async throws
        -> Result
    {
        try await host.autocommit { scope in
            (try await body(TableAlteration(sql: sql, table: scope.table(name))), nil)
        }.result
    }
}
