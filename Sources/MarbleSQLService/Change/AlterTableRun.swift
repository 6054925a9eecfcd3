internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Runs an `ALTER TABLE` that changes a column or a constraint.
struct AlterTableRun: Sendable {
    let changes: TableChangeRun

    private var sql: SQLService { changes.sql }
    private var host: any SQLHost { sql.host }
    private var transaction: SQLTransaction? { changes.transaction }
    private var foreignKeys: ForeignKeyRun { changes.foreignKeys }

    func perform(_ alteration: SQLAlteration) async throws {
        switch alteration.constraint {
        case .addForeignKey(let key)?:
            try await foreignKeys.add(
                foreignKeys.resolve(
                    [key], of: ForeignKeyRun.Table(sql.table(alteration.table)), isNew: false)[0])
        case .dropConstraint(let name, let ifExists, let isCascading)?:
            do {
                try await drop(constraint: name, by: alteration, isCascading: isCascading)
            } catch let error as FlightError where ifExists && error.reason == .objectNotFound {}
        default:
            try foreignKeys.names(
                in: ForeignKeyRun.Table(sql.table(alteration.table)),
                adding: [alteration.constraintName])
            var keys: [ForeignKey] = alteration.declarations.foreignKeys
            if !keys.isEmpty {
                let table: DatabaseState.TableOutline = try sql.table(alteration.table)
                guard let schema = try await columns(of: table, by: alteration)?.schema else {
                    return
                }
                keys = try foreignKeys.resolve(
                    keys,
                    of: ForeignKeyRun.Table(
                        name: table.name, schema: schema, primaryKey: table.primaryKey),
                    isNew: false)
            }
            try await redefine(by: alteration)
            try await foreignKeys.add(keys)
        }
    }

    private func drop(constraint name: String, by alteration: SQLAlteration, isCascading: Bool)
        async throws
    {
        let table: DatabaseState.TableOutline = try sql.table(alteration.table)
        if let id = foreignKeys.keys(of: table.name).first(where: {
            $0.value.name.sqlKey == name.sqlKey
        })?.key {
            return try await foreignKeys.drop(id: id)
        }
        let listed: SQLCatalog.Table = SQLCatalog.Table(
            table, name: host.database.catalog.objects.name(ofStored: table.name), rowCount: 0)
        // Migrations that were written for PostgreSQL use its name for the key.
        let keyNames: [String] = [
            listed.primaryKeyName, listed.declaredPrimaryKeyName ?? "\(listed.name.name)_pkey",
        ]
        let declaredNames: [String] = listed.checks.map(\.name) + listed.unique.map(\.name)
        let isDeclared: Bool = declaredNames.contains { $0.sqlKey == name.sqlKey }
        let isPrimary: Bool =
            !isDeclared && !table.primaryKey.isEmpty
            && keyNames.contains { $0.sqlKey == name.sqlKey }
        let required: ArrowField? = table.schema.fields.first { field in
            (!field.nullable || table.primaryKey.contains(field.name))
                && listed.notNullName(of: field.name).sqlKey == name.sqlKey
        }
        var alteration: SQLAlteration = alteration
        if !isDeclared, !isPrimary, let required {
            alteration.constraint = .setNullable(column: required.name, true)
            return try await redefine(by: alteration)
        }
        if !isCascading,
            let columns = isPrimary
                ? table.primaryKey
                : listed.unique.first(where: { $0.name.sqlKey == name.sqlKey })?.columns
        {
            try foreignKeys.checkUnreferenced(table.name, columns: columns)
        }
        guard isPrimary else {
            let change: CatalogChange = .index(
                table: table.name, IndexChange(.dropConstraint, TableIndex(name: name, columns: []))
            )
            try change.check(in: host.database)
            try await changes.apply(change)
            return
        }
        alteration.constraint = .dropPrimaryKey
        try await rebuild(by: alteration)
    }

    /// DuckDB alters a table with the same columns and one row of nulls: what has changed, the table's columns follow.
    private func redefine(by alteration: SQLAlteration) async throws {
        if let transaction, transaction.hasChanges, let constraint = alteration.constraint {
            try await ConstraintAlteration(sql: sql, table: sql.table(alteration.table)).checkRows(
                for: constraint, in: transaction)
        }
        guard !alteration.rebuildsTable else { return try await rebuild(by: alteration) }
        // The commit stays outside of the retries: a conflict there is the transaction's, and ends it.
        if transaction != nil {
            let expected: CatalogChange? = try await retrying(on: alteration.table) {
                try await change(of: $0, by: alteration)
            }
            guard let expected else { return }
            try await changes.commitTransaction(before: expected)
        }
        try await retrying(on: alteration.table) { table in
            guard let change = try await change(of: table, by: alteration) else { return }
            // A leader of an earlier release would store what it can't generate.
            if !host.database.membersHave(.generatedValues) { try change.check(in: host.database) }
            try await host.apply(change)
        }
    }

    /// Runs `body` again if it fails because another client has altered the table.
    private func retrying<Result>(
        on table: String, _ body: (DatabaseState.TableOutline) async throws -> Result
    ) async throws -> Result {
        try await host.autocommit { scope in
            (try await body(scope.table(table)), nil)
        }.result
    }

    /// Changes the primary key, or adds a check or a column whose default differs from row to row.
    private func rebuild(by alteration: SQLAlteration) async throws {
        func definition(of table: DatabaseState.TableOutline) async throws -> TableRebuild
            .Definition?
        {
            let altered = ConstraintAlteration(sql: sql, table: table)
            if case .addPrimaryKey(let columns)? = alteration.constraint {
                return try altered.addingPrimaryKey(columns, named: alteration.constraintName)
            }
            if case .addCheck(let text)? = alteration.constraint {
                return try await altered.addingCheck(
                    TableCheck(
                        name: alteration.constraintName,
                        expression: sql.namedTypes.expanded(in: text)))
            }
            if alteration.constraint == .dropPrimaryKey { return try altered.droppingPrimaryKey() }
            guard let schema = try await columns(of: table, by: alteration)?.schema else {
                return nil
            }
            return try await altered.rebuilt(
                schema.declaring(alteration.declarations, table: table.name, sql).fields,
                primaryKey: table.primaryKey)
        }
        let table: DatabaseState.TableOutline = try sql.table(alteration.table)
        guard let expected = try await retrying(on: table.name, definition) else { return }
        if !SequenceCall.arguments(in: alteration.defaultValue ?? "").isEmpty {
            try expected.creation(of: table.name).check(in: host.database)
        }
        try await changes.commitTransaction(before: expected.creation(of: table.name))
        try await TableRebuild(host: host).run(table.name) { table in
            try await definition(of: table)
                ?? ConstraintAlteration(sql: sql, table: table).rebuilt(
                    table.schema.fields, primaryKey: table.primaryKey)
        }
    }

    /// Nil if the columns stay as they are.
    private func change(
        of table: DatabaseState.TableOutline, by alteration: SQLAlteration
    ) async throws -> CatalogChange? {
        let altered = ConstraintAlteration(sql: sql, table: table)
        switch alteration.constraint {
        case .setDefault(let column, let expression)?:
            return try await altered.settingDefault(of: column, to: expression)
        case .setNullable(let column, let isNullable)?:
            return try altered.settingNullable(column, to: isNullable)
        case .identity(let column, let change)?:
            return try altered.changingIdentity(of: column, by: change)
        default:
            return try await columns(of: table, by: alteration).map {
                .alter(
                    table: table.name, schema: $0.schema, renamed: $0.renamed,
                    defaults: $0.defaults, writeID: table.id)
            }
        }
    }

    private func columns(of table: DatabaseState.TableOutline, by alteration: SQLAlteration)
        async throws -> (
            schema: ArrowSchema, renamed: [String: String], defaults: ArrowRecordBatch?
        )?
    {
        let altered = ConstraintAlteration(sql: sql, table: table)
        var defaultValue: String? = alteration.defaultValue
        if let text = defaultValue,
            (try? RowExpression(text)) == nil || sql.namedTypes.areUsed(in: text)
        {
            defaultValue = try await altered.storedDefault(after: alteration.steps)
        }
        let query: String = "SELECT * FROM \(StatementTree.target)"
        let before = try await altered.queryCopy(query, after: [], changes.parameters)
        let after = try await altered.queryCopy(query, after: alteration.steps, changes.parameters)
        guard try sql.table(table.name).id == table.id else {
            throw StatementScope.altered(table.name)
        }
        let columns = SQLColumnChanges(
            table.schema, from: before.schema, to: after.schema,
            defaultValue: defaultValue, isRequired: alteration.isRequired)
        guard columns.schema != table.schema else { return nil }
        try host.access.requireSequences(of: columns.schema.fields, after: table.schema)
        let schema = ArrowSchema(
            sql.namedTypes.noted(in: columns.schema.fields, definedBy: alteration.text),
            metadata: columns.schema.metadata)
        let added = after.schema.fields.indices.filter { columns.isNew[$0] }
        let defaults =
            after.rowCount > 0 && added.contains { !after.columns[$0].isNull(0) }
            ? after.select(added) : nil
        return (try await host.allowingTypes(of: schema, in: table), columns.renamed, defaults)
    }
}
