internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOCore

/// Describes prepared statements, keeps their descriptions current, and binds them to parameters. It changes no rows.
struct StatementBinder {
    let client: ClientState
    let block: TransactionBlock

    private var context: StatementContext { client.context(in: block.transaction?.name) }
    private var basis: DescriptionBasis { client.session.descriptionBasis(in: block.transaction) }

    func prepare(_ sql: String, as name: String, declaredTypes: [UInt32]) async throws {
        if !StatementMemory.isFree(sql) {
            try await client.waitForMemory { try await $0.hold(text: sql) }
        }
        let parts = SQLScript.parts(of: sql)
        guard parts.count <= 1 else {
            throw WireError(
                .syntaxError, "cannot insert multiple commands into a prepared statement")
        }
        let statement = try WireStatement(
            SQLText(parts.first ?? ""), declaredTypes: declaredTypes, of: client)
        if !statement.isValidAfterFailure { try block.state.checkNotFailed() }
        (statement.query ?? statement).isSingleUse = name.isEmpty
        try await describe(statement)
        try client.statements.add(
            statement, as: name, reservation: client.reserve(statement, as: name))
    }

    private func describe(_ statement: WireStatement) async throws {
        var schema: ArrowSchema?
        switch statement.kind {
        case .sql:
            let plan = try await client.interruptions.reading {
                try await self.plan(statement, types: statement.declaredTypes)
            }
            (statement.plan, statement.parameterTypes) = (plan, plan.typed.parameterTypes)
            schema = plan.typed.schema
        case .setting(let setting):
            (schema, statement.parameterTypes) = (setting.schema, setting.parameterTypes)
        case .subscribe(let subscribe):
            schema = try await client.interruptions.reading {
                try await Subscription.schema(of: subscribe, context)
            }
        case .session, .copy, .empty:
            guard let query = statement.query else { break }
            try await describe(query)
            statement.parameterTypes = query.parameterTypes
        }
        statement.schema = schema?.fields.isEmpty == false ? schema : nil
    }

    private func plan(_ statement: WireStatement, types: [UInt32]) async throws
        -> WireStatement.Plan
    {
        if !StatementMemory.isFree(statement.text) {
            try await client.memory.hold(text: statement.text)
        }
        let basis = basis
        var typed = try await TypedStatement(
            statement.text, declaredTypes: types, by: context.translator)
        typed.schema = CatalogTypes.applied(to: typed.schema, of: typed.sql)
        typed.schema = context.style.reported(typed.schema, jsonColumns: typed.jsonColumns)
        return WireStatement.Plan(typed: typed, basis: basis)
    }

    /// Describes a statement again if a definition or setting has changed. Throws if its result has other columns now.
    func revalidate(_ statement: WireStatement) async throws {
        switch statement.kind {
        case .session(.fetch(let cursor, _, isMove: false)):
            statement.schema = client.portals[cursor]?.schema
        case .session(.execute(let name, _)): statement.schema = client.statements[name]?.schema
        default: break
        }
        guard let old = statement.plan, old.basis != basis else { return }
        let new = try await client.interruptions.reading { try await replan(statement) }
        statement.plan = new
        if statement.schema != nil { statement.schema = new.typed.schema }
    }

    /// Throws if a definition that the node has learned of since the portal was bound gives its result other columns.
    func checkResult(of portal: Portal) async throws {
        let statement = portal.statement
        guard let plan = statement.plan, plan.basis != basis,
            !statement.announces(portal.result?.schema)
        else { return }
        // A result's own types depend on the parameters' values and lack PostgreSQL's, such as `oid`. Only a new
        // description can therefore prove a change.
        _ = try await replan(statement)
    }

    /// Throws if the result has other columns now.
    private func replan(_ statement: WireStatement) async throws -> WireStatement.Plan {
        var new = try await plan(statement, types: statement.declaredTypes)
        if new.typed.parameterTypes != statement.parameterTypes {
            // The client continues to send the types that it was told.
            new = try await plan(statement, types: statement.parameterTypes)
        }
        // A retry must not repeat what DDL has committed, nor fail forever if the client does keep the statement.
        if !statement.announces(new.typed.schema), exchange(&statement.isSingleUse, with: false),
            block.transaction?.committedTables.isEmpty != false,
            block.transaction?.hasDefinitions != true
        {
            throw WireError(
                .serializationFailure,
                "concurrent DDL has changed the result's columns; run the transaction again")
        }
        try statement.checkResult(new.typed.schema)
        return new
    }

    func bind(_ statement: WireStatement, to parameters: [ParameterValue], formats: [ValueFormat]?)
        async throws -> Portal
    {
        if !statement.isValidAfterFailure { try block.state.checkNotFailed() }
        guard parameters.count == statement.parameterTypes.count else {
            throw WireError(
                .protocolViolation,
                "bind message supplies \(parameters.count) parameters, but the prepared statement requires \(statement.parameterTypes.count)"
            )
        }
        try await revalidate(statement)
        if let byteCount = statement.plan?.typed.byteCount(toConvert: parameters),
            byteCount > StatementMemory.freeByteCount
        {
            try await client.waitForMemory { try await $0.hold(byteCount, for: \.parameters) }
        }
        let style = client.settings.style
        let portal = Portal(statement, parameters: parameters, formats: formats)
        portal.ticket = try statement.plan?.typed.ticket(parameters, style: style)
        portal.encoder = try formats.flatMap { try statement.encoder(formats: $0, style: style) }
        return portal
    }

    // MARK: PREPARE and EXECUTE

    func types(named names: [String]) async throws -> [UInt32] {
        try await row(of: names.map { "CAST(NULL AS \($0))" })?.schema.fields.map {
            PostgresType($0).oid
        } ?? []
    }

    func values(of expressions: [String]) async throws -> [ParameterValue] {
        guard let row = try await row(of: expressions)?.values else { return [] }
        // An argument keeps its nanoseconds.
        let style = TextStyle(timeZone: context.style.timeZone)
        return try zip(row.schema.fields, row.columns).map { field, column in
            var bytes: ByteBuffer?
            try ColumnEncoder(field, format: .text, style: style).forEachText(of: column) {
                bytes = $0.map { ByteBuffer(bytes: $0) }
            }
            return ParameterValue(bytes: bytes, format: .text)
        }
    }

    private func row(of expressions: [String]) async throws -> (
        schema: ArrowSchema, values: ArrowRecordBatch
    )? {
        guard !expressions.isEmpty else { return nil }
        return try await client.interruptions.reading {
            var row: ArrowRecordBatch?
            let result = try await context.query("SELECT \(expressions.joined(separator: ", "))")
            guard try await result.rows.fetch(rowCountMax: 1, { row = $0 }) else {
                throw WireError(.cardinalityViolation, "an argument must have only one value")
            }
            return row.map { (result.schema, $0) }
        }
    }
}
