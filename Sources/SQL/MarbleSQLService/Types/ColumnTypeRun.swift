internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import NIOCore

/// Gives a column another type.
///
/// If Arrow's conversion loses nothing, the replicas convert their own rows. Otherwise DuckDB computes the column, batch by
/// batch, for a copy that then replaces the table. The other columns of the copy don't pass through DuckDB.
struct ColumnTypeRun: Sendable {
    let objects: ObjectChangeRun
    let retyping: SQLRetyping
    let name: String

    private struct Plan: Sendable {
        var table: DatabaseState.TableOutline
        var position: Int
        /// The table's new schema.
        var schema: ArrowSchema

        var old: ArrowField { table.schema.fields[position] }
        var new: ArrowField { schema.fields[position] }
        var isKey: Bool { table.primaryKey.contains(old.name) }
        var isWidening: Bool { TypeWidening.allows(old, new) }
        var mayRound: Bool {
            switch (old.type, new.type) {
            case (.int64, .float64), (.uint64, .float64): true
            case (.decimal64(let digits, _), .float64), (.decimal128(let digits, _), .float64):
                digits > 15
            default: false
            }
        }
        var hasConversion: Bool { ArrowConversion(from: old.type, to: new.type) != nil }
        var conversion: CatalogChange { .alter(table, to: schema) }
    }

    private var sql: SQLService { objects.sql }
    private var host: any SQLHost { sql.host }

    func perform() async throws {
        guard let plan = try await plan(for: sql.table(name)) else { return }
        if retyping.kind != .field {
            // To the leader, a copy is a new table.
            try await host.expressions.validateExpressions(
                in: host.declaringTypes(of: ArrowSchema([plan.new]), table: name), table: name,
                isAltered: true)
        }
        let readers = FollowingViews(sql: sql, relation: plan.table.name)
        await readers.releaseUnusedColumns { $0 == plan.old.name }
        try await readers.check(schema: plan.schema)
        // The replicas don't convert a column with an index or a constraint, or a large table.
        let needsCopy =
            plan.isWidening && host.database.membersHave(.sqlObjects)
            && (try? plan.conversion.check(in: host.database)) == nil
        if isConversion(plan), !needsCopy {
            try await objects.commitTransaction(before: plan.conversion, isCheckedFirst: true)
            do {
                if try await convert() { return await readers.waitForRebuilds() }
            } catch let error as FlightError where error.code == .invalidArgument && !plan.isKey {
                // A value would change, and DuckDB decides whether it is rounded or refused.
            } catch let error as FlightError
                where error.code == .failedPrecondition && plan.isWidening
                && plan.table.partitionBy?.contains(plan.old.name) == true
            {
                // The rows would belong on other nodes.
            }
        }
        try await objects.commitTransaction(
            before: definition(plan).creation(), isCheckedFirst: true)
        try await TableRebuild(sql: sql).run(plan.table.name) { table in
            guard let plan = try await self.plan(for: table) else {
                throw FlightError(
                    .aborted,
                    "column \"\(retyping.column)\" was altered by another statement meanwhile; check its type"
                )
            }
            return try definition(plan)
        }
        if retyping.kind == .cast, plan.mayRound {
            sql.notices?.add(
                "column \"\(plan.new.name)\" is now a DOUBLE, which has rounded any values with more than 15 digits"
            )
        }
    }

    /// Throws if the column can't have the type, whichever values it has.
    func check() async throws { _ = try await plan(for: sql.table(name)) }

    // MARK: Planning

    /// Nil if the column stays as it is.
    private func plan(for table: DatabaseState.TableOutline) async throws -> Plan? {
        let empty = ArrowRecordBatch.empty(table.schema)
        let after = try await column(of: empty, table).schema.fields[0]
        let before = try await column(of: empty, table, isAltered: false).schema.fields[0]
        guard before != after || retyping.kind == .expression else { return nil }
        guard
            let position = table.schema.fields.map(\.name.sqlKey).firstIndex(
                of: retyping.column.sqlKey)
        else {
            throw FlightError(
                .invalidArgument,
                "\"\(retyping.column)\" stands for a column whose name differs from another's only in case; rename it before you change its type"
            )
        }
        var fields: [ArrowField] = table.schema.fields
        if before != after { fields[position] = retyped(fields[position], as: after) }
        let schema = ArrowSchema(fields, metadata: table.schema.metadata)
        return Plan(
            table: table, position: position,
            schema: try host.declaringTypes(of: schema, table: table.name))
    }

    private func retyped(_ old: ArrowField, as found: ArrowField) -> ArrowField {
        var field: ArrowField = old
        field.type = found.type
        field.extensionName = found.extensionName
        field.extensionMetadata = found.extensionMetadata
        field.metadata[DeclaredType.metadataKey] = found.metadata[DeclaredType.metadataKey]
        guard retyping.kind != .field else { return field }
        field.metadata[NamedTypes.metadataKey] = nil
        return sql.namedTypes.noted(in: [field], definedBy: statement(for: StatementTree.target))[0]
    }

    private func statement(for table: String) -> String {
        "ALTER TABLE \(table) \(retyping.action)"
    }

    /// Has DuckDB alter a table with some rows, and returns the column.
    private func column(
        of rows: ArrowRecordBatch, _ table: DatabaseState.TableOutline, isAltered: Bool = true
    ) async throws -> ArrowRecordBatch {
        // `USING` may qualify columns with the table's name.
        let (input, own) = (StatementTree.target, objects.ownName(of: table.name).sqlName)
        let search = SQLSearchSteps(
            preparations: [], steps: isAltered ? [statement(for: own)] : [],
            result: "SELECT \(retyping.column.sqlName) FROM \(own)", reads: nil, tables: [input])
        let query: String = table.pruned(
            "FROM \(input)", for: SQLColumnUse(by: [retyping.action], alias: own))
        let state = try DatabaseState(rows: rows.with(schema: table.schema), named: input)
        return try await sql.resources.tables.exposing(rows: state) { token in
            var request = try SQLRequest(
                sql: "CREATE TEMP TABLE \(own) AS \(query)", change: search, transaction: token
            )
            request.timeZone = sql.session?.timeZone
            sql.namedTypes.resolve(&request)
            let ticket = FlightTicket(try ByteBuffer(message: request))
            return try await host.callProcess(for: request) {
                try await SQLExpressionEvaluator.rows(of: ticket, from: $0)
            }
        }.decodingDictionaries()
    }

    // MARK: Converting on the replicas

    private func isConversion(_ plan: Plan) -> Bool {
        retyping.kind == .cast && plan.hasConversion && !plan.old.hasDeclaredTypes
            && !plan.new.hasDeclaredTypes
    }

    /// False if the column has meanwhile got a type that needs a rewrite.
    private func convert() async throws -> Bool {
        try await host.autocommit { scope in
            guard let plan = try await plan(for: scope.table(name)) else { return (true, nil) }
            guard isConversion(plan) else { return (false, nil) }
            try await host.apply(plan.conversion)
            return (true, nil)
        }.result
    }

    // MARK: Rewriting

    private func checkRewrite(_ plan: Plan) throws(FlightError) {
        let (column, options): (String, TableOptions) = (plan.old.name, plan.table.options)
        func refusal(_ why: String) -> FlightError {
            FlightError(
                .failedPrecondition,
                "the values of column \"\(column)\" of table \"\(plan.table.name)\" can't be recomputed, because \(why)",
                reason: .objectInUse)
        }
        // A key of strings can become a UUID, and one of integers a HUGEINT.
        guard !plan.isKey || retyping.kind == .cast && plan.hasConversion else {
            throw refusal("it belongs to the primary key; copy the rows into a new table")
        }
        let constrained: [String] =
            options.checks.flatMap(\.columns)
            + (options.unique + options.indexes).flatMap(\.columns)
        guard !plan.table.schema.generationColumns.contains(column) else {
            throw refusal(
                "it is generated, or another column is generated from it; drop the generated column first"
            )
        }
        // The copy tests the rows against the constraints again.
        let keepsValues: Bool =
            retyping.kind == .cast
            && (plan.isWidening
                || plan.old.declaredType?.isEnum == true && plan.old.type == plan.new.type)
        guard keepsValues || !constrained.contains(column) else {
            throw refusal("a constraint or an index depends on it; remove that first")
        }
        guard options.retention?.column != column || keepsValues else {
            throw refusal("it is the retention column; reset the option retention first")
        }
        guard retyping.kind != .field || plan.old.sqlDefault == nil else {
            throw refusal("its DEFAULT names the present fields; drop the default first")
        }
        guard retyping.kind != .field || plan.old.sqlTypeName != nil else {
            throw FlightError(
                .unimplemented,
                "the fields of column \"\(column)\" can't be altered, because SQL lacks a type in \(plan.old.type); use the action alter_table"
            )
        }
    }

    private func definition(_ plan: Plan) throws -> ProposedTable {
        try checkRewrite(plan)
        var definition = try ProposedTable(rebuilding: plan.table, plan.schema.fields)
        definition.schema = try host.declaringTypes(of: definition.schema, table: plan.table.name)
        definition.conversion = { try await converted($0, plan) }
        return definition
    }

    /// Rows with the column's new values. The write refuses nulls where the table allows none.
    private func converted(_ rows: ArrowRecordBatch, _ plan: Plan) async throws -> ArrowRecordBatch
    {
        let found: ArrowArray = try await column(of: rows, plan.table).columns[0]
        var columns: [ArrowArray] = rows.columns
        // With USING, a column may keep a type that DuckDB returns as another one.
        columns[plan.position] = try plan.new.converted(
            plan.new.durations(found), byteCountMax: host.statementByteCountMax)
        return try ArrowRecordBatch(
            schema: ArrowSchema(plan.schema.fields.map { ArrowField($0.name, $0.type) }),
            columns: columns)
    }
}
