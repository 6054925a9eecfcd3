internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import NIOCore

/// Runs a `CREATE TABLE` or a `DROP TABLE`, and dispatches all other DDL.
///
/// DDL isn't transactional. Just before it changes the catalog, it commits what the client's transaction has changed so far. DDL
/// that has nothing to do, or is refused before that point, leaves the transaction as it is. For temporary objects, see
/// `DefinitionRun`.
struct TableChangeRun: Sendable {
    let sql: SQLService
    let parameters: ArrowRecordBatch?
    let transaction: SQLTransaction?

    private var host: any SQLHost { sql.host }
    private var objects: ObjectChangeRun { ObjectChangeRun(sql: sql, transaction: transaction) }
    private var foreignKeys: ForeignKeyRun { ForeignKeyRun(objects: objects) }

    /// The caller has linearized.
    ///
    /// - Returns: how many rows a `CREATE TABLE … AS` has written, or a shorter retention period removes.
    func perform(_ change: StatementTree) async throws -> Int64 {
        switch change {
        case .create(let creation): return try await perform(creation)
        case .object(let change): try await perform(change)
        case .type(let change):
            try await TypeChangeRun(objects: objects, change: change, parameters: parameters)
                .perform()
        case .index(let change): try await IndexChangeRun(objects: objects).perform(change)
        case .alter(let alteration): return try await perform(alteration)
        case .drop(let name, let ifExists, let isCascading):
            do {
                let table = try sql.table(name).name
                if isCascading {
                    try await DependentViews(objects: objects).drop(readingTable: table)
                } else {
                    try foreignKeys.checkUnreferenced(table)
                    try ConnectorGuard(sql.host.access).checkDrop(of: [table])
                }
                try await objects.apply(.drop(table: table))
            } catch let error as FlightError where ifExists && Self.isMissingTable(error) {}
        case .query, .rows, .truncate, .session, .setting, .configuration, .copy, .subscribe,
            .empty:
            throw FlightError(.internal, "the statement changes no table")
        }
        return 0
    }

    private func perform(_ change: SQLObjectChange) async throws {
        try parameters.requireNone()
        try await objects.perform(change)
    }

    private func perform(_ alteration: SQLAlteration) async throws -> Int64 {
        let name = alteration.table
        if case .rename(let other) = alteration.action, isView(name) {
            try await perform(.renameView(name, to: other, ifExists: alteration.ifExists))
            return 0
        }
        do {
            return try await AlterTableRun(objects: objects, name: name, parameters: parameters)
                .perform(alteration.action)
        } catch let error as FlightError where alteration.ifExists && Self.isMissingTable(error) {
            switch alteration.action {
            case .rename, .partition, .options: break
            case .retype, .addUnique: if error.reason != .tableNotFound { throw error }
            // A table that a foreign key refers to isn't optional.
            default: if (try? sql.table(name)) != nil { throw error }
            }
            return 0
        }
    }

    private static func isMissingTable(_ error: FlightError) -> Bool {
        error.code == .notFound && error.reason != .transactionNotFound
            && error.reason != .tableAltered
    }

    private func isView(_ name: String) -> Bool {
        host.database.catalog.objects.object(.view, named: name) != nil
    }

    // MARK: CREATE TABLE

    private func perform(_ creation: SQLCreation) async throws -> Int64 {
        let old = try? sql.table(creation.table)
        let (isView, isOptional) = (isView(creation.table), creation.ifExists == .keep)
        if isOptional, old != nil || isView { return 0 }
        guard !isView else {
            throw FlightError(
                .alreadyExists,
                "view \"\(creation.table)\" exists already; drop it first, or choose another name",
                reason: .objectExists)
        }
        if old == nil { try TemporaryLimits.checkRoom(for: creation.table, in: sql) }
        if let old, !creation.isReplacing {
            throw SQLService.tableExists(old.name, wanted: creation.table)
        }
        let publication = TablePublication(
            sql: sql, name: old?.name ?? creation.table, isReplacing: creation.isReplacing)
        let oldKeys: [String] = Array(foreignKeys.keys(of: publication.name).keys)
        let referring = foreignKeys.keys(to: publication.name).filter { !oldKeys.contains($0.key) }
        var (newKeys, rowCount) = ([ForeignKey](), Int64(0))
        do {
            if let query = creation.query {
                rowCount = try await create(creation, from: query, publication)
            } else {
                newKeys = try await createEmpty(creation, replacing: old == nil ? nil : publication)
            }
            if publication.name != creation.table {
                do {
                    try await host.apply(.rename(table: publication.name, to: creation.table))
                } catch let error as FlightError {
                    transaction?.noteLastingEffect(LastingEffects.definition)
                    throw error.afterEffect("table \"\(publication.name)\" was replaced")
                }
            }
            try await foreignKeys.add(newKeys, replacing: oldKeys)
            await foreignKeys.reportDropped(among: referring)
            return rowCount
        } catch let error as FlightError where isOptional && error.reason == .tableExists {
            // Another client has just created it.
            return 0
        }
    }

    /// Has DuckDB interpret the definitions of the columns.
    private func table(of creation: SQLCreation) async throws -> ProposedTable {
        let (name, text, types) = (creation.table, creation.trial, sql.namedTypes)
        func find(_ search: SQLSearchSteps) async throws -> ArrowRecordBatch {
            try await sql.process.findRows(text, search, parameters, in: nil)
        }
        let found = try await FlightSQLColumn.removed(from: find(creation.search()).schema)
        let details = try await find(creation.search(SQLTableDefinition.query))
        let definition = try SQLTableDefinition(details, types: types)
        let key = definition.primaryKey(in: found)
        var schema = ArrowSchema(types.noted(in: found.fields, definedBy: text))
        schema = try await definition.schema(schema, of: creation, evaluator: host.expressions)
        schema = try await creation.schema(schema, primaryKey: key, host)
            .declaring(creation.declarations, table: name, sql)
            .namingPrimaryKey(creation.primaryKeyName)
        return ProposedTable(name: name, schema: schema, primaryKey: key)
    }

    /// - Returns: the foreign keys that remain to be added.
    private func createEmpty(_ creation: SQLCreation, replacing publication: TablePublication?)
        async throws -> [ForeignKey]
    {
        let (table, declarations) = (try await table(of: creation), creation.declarations)
        try host.access.requireSequences(of: table.schema.fields, after: nil)
        let keys = try foreignKeys.resolve(declarations.foreignKeys, of: table, isNew: true)
        if let publication {
            let usesSequences = table.schema.fields.contains { !$0.sequenceNames.isEmpty }
            try await objects.commitTransaction(
                before: table.creation(), isCheckedFirst: usesSequences || !declarations.isEmpty)
            _ = try await publication.run { name, _ in
                try await host.apply(table.creation(as: name))
            }
        } else {
            try await objects.apply(table.creation())
        }
        return keys
    }

    /// The rows stream into a staging table, so their number isn't limited by memory.
    private func create(
        _ creation: SQLCreation, from query: SQLText, _ publication: TablePublication
    ) async throws -> Int64 {
        if transaction != nil {
            // A query that can't be bound leaves the transaction as it is.
            _ = try await sql.process.describe(SQLRequest(sql: "\(query)"), from: .definitions)
        }
        try await sql.commitImplicitly(transaction)
        // The query of a temporary table reads the transaction's snapshot and changes, but takes no snapshot for it.
        var transactionScope: StatementScope?
        if let transaction, transaction.hasSnapshot, sql.temporaryDefinition != nil {
            transactionScope = try await sql.scope(in: transaction.name)
        }
        try await ViewWait(sql)?.wait(in: transactionScope == nil ? nil : transaction) { _ in
            sql.names.tables
        }
        let request = try SQLRequest(
            sql: creation.trial, change: creation.search(), parameters: parameters)
        return try await publication.run { stagingTable, scope in
            try await host.load(into: stagingTable, operation: .upsert) { send in
                var decoder = FlightBatchDecoder(validation: .structure)
                try await sql.process.readForWrite(request, from: .scope(transactionScope ?? scope))
                {
                    data in
                    if decoder.schema == nil {
                        _ = try decoder.decode(data)
                        guard let found = decoder.schema else { return }
                        let columns = FlightSQLColumn.removed(from: found).withoutNullType
                        let schema = try creation.schema(columns, primaryKey: [], host)
                        try await host.apply(
                            .create(table: stagingTable, schema: schema, primaryKey: []))
                    }
                    // The last message has only the result's summary.
                    if data.appMetadata.readableBytes == 0 { try await send(data) }
                }
            }
        }
    }
}

extension SQLCreation {
    /// The statement that creates a temporary table with this definition in DuckDB.
    fileprivate var trial: String {
        definition.reduce(into: "CREATE TEMP TABLE \(StatementTree.target)") { $0 += " \($1)" }
    }

    fileprivate func search(_ result: String = "SELECT * FROM \(StatementTree.target)")
        -> SQLSearchSteps
    {
        SQLSearchSteps(preparations: [], result: result, reads: query?.description, tables: [])
    }

    /// The schema of the new table, with its declared types, partition key and options.
    fileprivate func schema(_ columns: ArrowSchema, primaryKey: [String], _ host: any SQLHost)
        throws -> ArrowSchema
    {
        let typed = try host.declaringTypes(of: columns, table: table)
        return options.applied(
            to: try partitionKey?.applied(to: typed, primaryKey: primaryKey) ?? typed)
    }
}

extension ArrowSchema {
    /// Columns of which nothing but nulls is known are whole numbers, as in DuckDB's own tables.
    var withoutNullType: ArrowSchema {
        ArrowSchema(
            fields.map { $0.type == .null ? ArrowField($0.name, .int32) : $0 }, metadata: metadata)
    }
}

extension ArrowRecordBatch? {
    /// Refuses the parameters of a statement that has no place for them.
    func requireNone() throws(FlightError) {
        guard self != nil else { return }
        throw FlightError(
            .invalidArgument, "the statement can't have parameters; write the values in its text")
    }
}
