internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Derives a table's next definition from an action of `ALTER TABLE`. A result is nil if the table stays as it is.
struct TableAlteration {
    let sql: SQLService
    let table: DatabaseState.TableOutline
    /// Whether rows are checked even without uncommitted changes.
    var checksStoredRows: Bool = false

    // MARK: Columns

    /// DuckDB alters a copy of the table, and the table's columns follow what has changed there.
    func columns(after change: SQLAlteration.ColumnChange, _ parameters: ArrowRecordBatch?)
        async throws -> (schema: ArrowSchema, change: CatalogChange)?
    {
        let target = StatementTree.target
        var steps = ["ALTER TABLE \(target) \(change.action)"]
        var defaultValue = change.defaultValue?.description
        if let text = defaultValue, let column = change.name?.sqlName {
            // DuckDB 1.5 expands `ADD COLUMN` with any default but a plain literal to several statements.
            steps.append("ALTER TABLE \(target) ALTER \(column) SET DEFAULT (\(text))")
            // A trial must not use up a value of a sequence.
            if SequenceCall.arguments(in: text).isEmpty {
                steps.append("UPDATE \(target) SET \(column) = DEFAULT")
            }
            if (try? RowExpression(text)) == nil || sql.namedTypes.areUsed(in: text) {
                defaultValue = try await storedDefault(after: steps)
            }
        }
        let before = try await queryCopy("SELECT * FROM \(target)", after: [], parameters)
        let after = try await queryCopy("SELECT * FROM \(target)", after: steps, parameters)
        guard try sql.table(table.name).id == table.id else {
            throw StatementScope.altered(table.name)
        }
        var (fields, renamed, added) = following(from: before.schema, to: after.schema)
        for position in added {
            fields[position].sqlDefault = defaultValue
            fields[position].nullable = !change.isRequired
        }
        guard fields != table.schema.fields else { return nil }
        try sql.host.access.requireSequences(of: fields, after: table.schema)
        fields = sql.namedTypes.noted(in: fields, definedBy: steps[0])
        let schema = try await sql.host.allowingTypes(
            of: ArrowSchema(fields, metadata: table.schema.metadata), in: table)
        let hasValues = after.rowCount > 0 && added.contains { !after.columns[$0].isNull(0) }
        let defaults = hasValues ? after.select(added) : nil
        return (schema, .alter(table, to: schema, renamed: renamed, defaults: defaults))
    }

    /// Repeats a change of DuckDB's columns on those of the table, which may have other types.
    ///
    /// - Returns: also the former names of columns by their new ones, and the positions of the new columns.
    private func following(from before: ArrowSchema, to after: ArrowSchema)
        -> (fields: [ArrowField], renamed: [String: String], added: [Int])
    {
        var fields = FlightSQLColumn.removed(from: after).fields
        var (renamed, added) = ([String: String](), [Int]())
        let keepsCount = before.fields.count == fields.count
        for (position, field) in after.fields.enumerated() {
            guard let old = keepsCount ? position : before.index(of: field.name) else {
                added.append(position)
                continue
            }
            fields[position] = table.schema.fields[old]
            if before.fields[old].name != field.name {
                renamed[field.name] = exchange(&fields[position].name, with: field.name)
            }
            if before.fields[old].type != field.type { fields[position].type = field.type }
        }
        return (fields, renamed, added)
    }

    func settingDefault(of column: String, to expression: SQLText?) async throws -> CatalogChange? {
        var field = try field(column)
        guard !field.hasGeneratedValues else {
            throw FlightError(
                .failedPrecondition,
                "column \"\(column)\" has generated values instead of a default; use DROP IDENTITY for an identity column"
            )
        }
        field.sqlDefault = nil
        if let expression, let position = table.schema.index(of: field.name) {
            let name = HiddenNames.columnNames(of: table.schema)[position]
            let step = "ALTER TABLE \(StatementTree.target) ALTER \(name.sqlName)"
            field.sqlDefault = try await storedDefault(after: ["\(step) SET DEFAULT \(expression)"])
            try sql.host.access.requireSequences(of: [field], after: table.schema)
        }
        return replacing([field])
    }

    func settingNullable(_ column: String, to isNullable: Bool) throws -> CatalogChange? {
        var field = try field(column)
        field.nullable = isNullable
        guard table.primaryKey.contains(field.name) else { return replacing([field]) }
        guard isNullable else { return nil }
        throw FlightError(
            .failedPrecondition,
            "column \"\(column)\" belongs to the primary key of table \"\(table.name)\", so it can't allow nulls"
        )
    }

    func changingIdentity(of column: String, by change: SQLAlteration.IdentityChange) throws
        -> CatalogChange?
    {
        var field = try field(column)
        switch (change, field.identity) {
        case (.add(let identity), nil): try field.addIdentity(identity)
        case (.drop(true), nil), (.drop, .some): field.identity = nil
        case (.setAlways(let always), .some): field.identity?.always = always
        case (.restart(let value), let identity?):
            field.identity?.sequence = identity.sequence.withNewCounter
            field.identity?.sequence.restart = value
        case (_, let identity):
            throw FlightError(
                .failedPrecondition,
                "column \"\(column)\" of table \"\(table.name)\" is \(identity == nil ? "not" : "already") an identity column"
            )
        }
        return replacing([field])
    }

    /// Puts some columns in place of those with their names.
    func replacing(_ changed: [ArrowField]) -> CatalogChange? {
        let fields = table.schema.fields.map { old in
            changed.first { $0.name.exact == old.name.exact } ?? old
        }
        guard fields != table.schema.fields else { return nil }
        return .alter(table, to: ArrowSchema(fields, metadata: table.schema.metadata))
    }

    private func field(_ column: String) throws(FlightError) -> ArrowField {
        if let field = table.schema[sqlName: column] { return field }
        throw FlightError(
            .invalidArgument, "table \"\(table.name)\" has no column \"\(column)\"",
            cause: SQLDiagnosis(.undefinedColumn))
    }

    /// Queries a copy of the table with one row of nulls, after some statements have altered it.
    private func queryCopy(_ query: String, after steps: [String], _ parameters: ArrowRecordBatch?)
        async throws -> ArrowRecordBatch
    {
        let change = SQLSearchSteps(
            preparations: [SQLRowSearch.target(like: table, columns: nil)], steps: steps,
            result: query, reads: nil, tables: [table.name])
        return try await sql.process.findRows(
            "INSERT INTO \(StatementTree.target) DEFAULT VALUES", change, parameters, in: nil)
    }

    /// The only default that some statements give a copy of the table, as DuckDB prints it.
    private func storedDefault(after steps: [String]) async throws -> String? {
        let rows = try await queryCopy(
            "SELECT column_default FROM system.main.duckdb_columns() WHERE table_name = '\(StatementTree.target)' AND column_default IS NOT NULL",
            after: steps, nil)
        guard rows.rowCount > 0, case .text(let text) = rows.columns[0].value(at: 0) else {
            return nil
        }
        return sql.namedTypes.expanded(in: text)
    }

    // MARK: Constraints

    func addingCheck(_ expression: SQLText, named name: String) async throws -> ProposedTable {
        var next = try ProposedTable(rebuilding: table, table.schema.fields)
        let added = try await next.schema.resolving(expression, named: name, table: table.name, sql)
        next.schema = try withStatus { () throws(DatabaseError) in
            try TableConstraints(
                checks: table.options.checks + [added], unique: table.options.unique,
                indexes: table.options.indexes, schema: table.schema, table: table.name
            ).declared(in: next.schema)
        }
        return next
    }

    /// - Parameter columns: empty to drop the key.
    func settingPrimaryKey(_ columns: [String], named name: String) throws -> ProposedTable {
        guard columns.isEmpty || table.primaryKey.isEmpty else {
            throw FlightError(
                .failedPrecondition,
                "table \"\(table.name)\" already has the primary key (\(table.primaryKey.joined(separator: ", "))), and a table can have only one"
            )
        }
        let key = try columns.map(field).map(\.name)
        var fields = table.schema.fields
        for position in key.compactMap(table.schema.index(of:)) {
            fields[position].nullable = false
        }
        var next = try ProposedTable(rebuilding: table, fields, primaryKey: key)
        next.schema = next.schema.namingPrimaryKey(name)
        return next
    }

    /// Refuses a check that the rows violate as a transaction sees them, so that the statement doesn't commit it in vain.
    func checkRows(satisfy expression: SQLText, in transaction: SQLTransaction?) async throws {
        let filter = "WHERE CAST((\(expression)) AS INTEGER) = 0"
        guard try await first("''", filter, in: transaction) != nil else { return }
        throw violation(.checkViolation, "a row violates it; correct the rows first")
    }

    /// The same for `NOT NULL`, or for a primary key.
    func checkValues(of columns: [String], areUnique: Bool = false, in transaction: SQLTransaction?)
        async throws
    {
        let names = try columns.map(field).map(\.name)
        let list = names.sqlList
        let isNull = names.map { "\($0.sqlName) IS NULL" }.joined(separator: " OR ")
        let filter = (areUnique ? "GROUP BY \(list) HAVING count(*) > 1 OR " : "WHERE ") + isNull
        guard let hasNull = try await first(isNull, filter, in: transaction) else { return }
        throw hasNull == "true"
            ? violation(
                .notNullViolation, "a row has a null in \(list); give each row a value first")
            : violation(
                .duplicateKey, "rows have the same key (\(list)); remove the duplicates first")
    }

    /// A value of the first row that passes a filter; nil if none does, or if the rows needn't be checked.
    private func first(_ value: String, _ filter: String, in transaction: SQLTransaction?)
        async throws -> String?
    {
        let transaction: SQLTransaction? = transaction?.hasChanges == true ? transaction : nil
        guard transaction != nil || checksStoredRows else { return nil }
        let query = "SELECT CAST(\(value) AS VARCHAR) FROM \(table.name.sqlName) \(filter) LIMIT 1"
        let scope: StatementScope =
            if let transaction { try await StatementScope(sql.host, in: transaction) } else {
                StatementScope(sql.host)
            }
        return try await sql.process.texts(of: query, from: .scope(scope)).first?[0]
    }

    private func violation(_ reason: ErrorReason, _ cause: String) -> FlightError {
        FlightError(
            reason == .duplicateKey ? .alreadyExists : .invalidArgument,
            "table \"\(table.name)\" can't get the constraint, because \(cause)", reason: reason)
    }
}

extension CatalogChange {
    /// Gives a table other columns, unless it has been altered meanwhile.
    static func alter(
        _ table: DatabaseState.TableOutline, to schema: ArrowSchema,
        renamed: [String: String] = [:], defaults: ArrowRecordBatch? = nil
    ) -> CatalogChange {
        .alter(
            table: table.name, schema: schema, renamed: renamed, defaults: defaults,
            writeID: table.id)
    }
}
