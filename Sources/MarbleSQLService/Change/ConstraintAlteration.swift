internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Derives a table's next definition from an `ALTER TABLE` that changes a default or a constraint.
struct ConstraintAlteration {
    let sql: SQLService
    let table: DatabaseState.TableOutline

    /// Nil if the table stays as it is.
    func settingDefault(of column: String, to expression: String?) async throws -> CatalogChange? {
        var fields: [ArrowField] = table.schema.fields
        let position: Int = try position(of: column)
        guard !fields[position].hasGeneratedValues else {
            throw FlightError(
                .failedPrecondition,
                "column \"\(column)\" has generated values instead of a default; use DROP IDENTITY for an identity column"
            )
        }
        fields[position].sqlDefault = nil
        if let expression {
            fields[position].sqlDefault = try await storedDefault(
                after: [
                    "ALTER TABLE \(StatementTree.target) ALTER \(fields[position].name.sqlName) SET DEFAULT \(expression)"
                ])
            try sql.host.access.requireSequences(of: fields, after: table.schema)
        }
        return change(to: fields)
    }

    /// Nil if the table stays as it is.
    func settingNullable(_ column: String, to isNullable: Bool) throws -> CatalogChange? {
        var fields: [ArrowField] = table.schema.fields
        let position: Int = try position(of: column)
        guard !table.primaryKey.contains(fields[position].name) else {
            guard isNullable else { return nil }
            throw FlightError(
                .failedPrecondition,
                "column \"\(column)\" belongs to the primary key of table \"\(table.name)\", so it can't allow nulls"
            )
        }
        fields[position].nullable = isNullable
        return change(to: fields)
    }

    /// Nil if the table stays as it is.
    func changingIdentity(of column: String, by change: SQLConstraintChange.IdentityChange) throws
        -> CatalogChange?
    {
        var fields: [ArrowField] = table.schema.fields
        let position: Int = try position(of: column)
        switch (change, fields[position].identity) {
        case (.add(let identity), nil): try fields[position].addIdentity(identity)
        case (.drop(true), nil), (.drop, .some): fields[position].identity = nil
        case (.setAlways(let always), .some): fields[position].identity?.always = always
        case (.restart(let value), let identity?):
            fields[position].identity?.sequence = identity.sequence.withNewCounter
            fields[position].identity?.sequence.restart = value
        case (_, let identity):
            throw FlightError(
                .failedPrecondition,
                "column \"\(column)\" of table \"\(table.name)\" is \(identity == nil ? "not" : "already") an identity column"
            )
        }
        return self.change(to: fields)
    }

    func addingCheck(_ check: TableCheck) async throws -> TableRebuild.Definition {
        var definition: TableRebuild.Definition = try rebuilt(
            table.schema.fields, primaryKey: table.primaryKey)
        let added: [TableCheck] = try await sql.host.expressions.resolving(
            [check], in: definition.schema, table: table.name)
        definition.schema = try withStatus { () throws(DatabaseError) in
            try TableConstraints(
                checks: table.options.checks + added, unique: table.options.unique,
                indexes: table.options.indexes, schema: table.schema, table: table.name
            ).declared(in: definition.schema)
        }
        return definition
    }

    func droppingPrimaryKey() throws -> TableRebuild.Definition {
        TableRebuild.Definition(
            schema: try rebuilt(table.schema.fields, primaryKey: []).schema.namingPrimaryKey(""),
            primaryKey: [])
    }

    func addingPrimaryKey(_ columns: [String], named name: String) throws -> TableRebuild.Definition
    {
        guard table.primaryKey.isEmpty else {
            throw FlightError(
                .failedPrecondition,
                "table \"\(table.name)\" already has the primary key (\(table.primaryKey.joined(separator: ", "))), and a table can have only one"
            )
        }
        var fields: [ArrowField] = table.schema.fields
        let positions: [Int] = try columns.map(position)
        for position in positions { fields[position].nullable = false }
        var definition: TableRebuild.Definition = try rebuilt(
            fields, primaryKey: positions.map { fields[$0].name })
        definition.schema = definition.schema.namingPrimaryKey(name)
        return definition
    }

    /// Refuses a constraint that the rows violate as a transaction sees them, so that the statement doesn't commit it in vain.
    func checkRows(for change: SQLConstraintChange, in transaction: SQLTransaction) async throws {
        let columns: [String]
        var isUnique: Bool = false
        switch change {
        case .addCheck(let expression):
            let violations: [[String?]] = try await sql.process.texts(
                of:
                    "SELECT '' FROM \(table.name.sqlName) WHERE CAST((\(expression)) AS INTEGER) = 0 LIMIT 1",
                from: .scope(StatementScope(sql.host, in: transaction)))
            guard !violations.isEmpty else { return }
            throw FlightError(
                .invalidArgument,
                "table \"\(table.name)\" can't get the constraint, because a row violates it; correct the rows first",
                reason: .checkViolation)
        case .setNullable(let column, false): columns = [column]
        case .addPrimaryKey(let key) where table.primaryKey.isEmpty:
            (columns, isUnique) = (key, true)
        default: return
        }
        let names: [String] = try columns.map {
            table.schema.fields[try position(of: $0)].name.sqlName
        }
        let list: String = names.joined(separator: ", ")
        let isNull: String = names.map { "\($0) IS NULL" }.joined(separator: " OR ")
        let filter: String = isUnique ? "GROUP BY \(list) HAVING count(*) > 1 OR" : "WHERE"
        let request = try SQLRequest(
            sql: "SELECT \(isNull) FROM \(table.name.sqlName) \(filter) \(isNull) LIMIT 1")
        let scope: StatementScope = try await StatementScope(sql.host, in: transaction)
        var decoder = FlightBatchDecoder(validation: .structure)
        try await sql.process.read(request, from: .scope(scope)) { data in
            guard let found = try decoder.decode(data), found.rowCount > 0 else { return }
            let subject: String = "table \"\(table.name)\" can't get the constraint"
            guard found.columns[0].value(at: 0) == .bool(true) else {
                throw FlightError(
                    .alreadyExists,
                    "\(subject), because rows have the same key (\(list)); remove the duplicates first",
                    reason: .duplicateKey)
            }
            throw FlightError(
                .invalidArgument,
                "\(subject), because a row has a null in \(list); give each row a value first",
                reason: .notNullViolation)
        }
    }

    /// The table with other columns or a first primary key, and with its options and its partitioning.
    func rebuilt(_ fields: [ArrowField], primaryKey: [String]) throws -> TableRebuild.Definition {
        let schema: ArrowSchema = try withStatus { () throws(DatabaseError) in
            try table.successorSchema(fields: fields, primaryKey: primaryKey)
        }
        return TableRebuild.Definition(schema: schema, primaryKey: primaryKey)
    }

    /// Queries a copy of the table with one row of nulls, after some statements have altered it.
    func queryCopy(_ query: String, after steps: [String], _ parameters: ArrowRecordBatch?)
        async throws -> ArrowRecordBatch
    {
        let change = SQLSearchSteps(
            preparations: [SQLRowSearch.target(like: table, columns: nil)], steps: steps,
            result: query, reads: nil, tables: [table.name])
        return try await sql.process.findRows(
            "INSERT INTO \(StatementTree.target) DEFAULT VALUES", change, parameters, in: nil)
    }

    /// The only default that some statements give a copy of the table, as DuckDB prints it.
    func storedDefault(after steps: [String]) async throws -> String? {
        let rows: ArrowRecordBatch = try await queryCopy(
            "SELECT column_default FROM system.main.duckdb_columns() WHERE table_name = '\(StatementTree.target)' AND column_default IS NOT NULL",
            after: steps, nil)
        guard rows.rowCount > 0, case .text(let text) = rows.columns[0].value(at: 0) else {
            return nil
        }
        return sql.namedTypes.expanded(in: text)
    }

    private func position(of column: String) throws(FlightError) -> Int {
        guard
            let position = table.schema.index(of: column)
                ?? table.schema.fields.firstIndex(where: { $0.name.sqlKey == column.sqlKey })
        else {
            throw FlightError(
                .invalidArgument, "table \"\(table.name)\" has no column \"\(column)\"")
        }
        return position
    }

    func change(to fields: [ArrowField]) -> CatalogChange? {
        guard fields != table.schema.fields else { return nil }
        return .alter(
            table: table.name, schema: ArrowSchema(fields, metadata: table.schema.metadata),
            renamed: [:], defaults: nil, writeID: table.id)
    }
}
