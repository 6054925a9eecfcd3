internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import NIOCore

/// Runs a `CREATE`, `DROP` or `ALTER TABLE`.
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
    var foreignKeys: ForeignKeyRun { ForeignKeyRun(objects: objects) }

    /// The caller has linearized.
    ///
    /// - Returns: how many rows a `CREATE TABLE … AS` has written, or a shorter retention period removes.
    func perform(_ change: StatementTree) async throws -> Int64 {
        switch change {
        case .create(let creation): return try await perform(creation)
        case .object(let change): try await perform(change)
        case .type(let change):
            try await TypeChangeRun(
                sql: sql, change: change, parameters: parameters, transaction: transaction
            ).perform()
        case .rename(let name, let other, let ifExists)
        where host.database.catalog.objects.object(.view, named: name) != nil:
            try await perform(SQLObjectChange.renameView(name, to: other, ifExists: ifExists))
        case .drop(let name, let ifExists, let isCascading):
            try await ifThere(ifExists) {
                let table: String = try sql.table(name).name
                if isCascading {
                    try await DependentViews(objects: objects).drop(readingTable: table)
                } else {
                    try foreignKeys.checkUnreferenced(table)
                }
                try await apply(.drop(table: table))
            }
        case .rename(let name, let other, let ifExists):
            try await ifThere(ifExists) {
                let table = try sql.table(name)
                if let existing = try? sql.table(other), existing.id != table.id {
                    throw SQLService.tableExists(existing.name, wanted: other)
                }
                try await apply(.rename(table: table.name, to: other))
            }
        case .partition(let name, let key, let ifExists):
            try await ifThere(ifExists) { try await partition(sql.table(name), by: key) }
        case .options(let name, let options, let ifExists):
            var rowCount: Int64 = 0
            try await ifThere(ifExists) {
                let table = try sql.table(name)
                let values = options.map {
                    (name: $0.name, text: $0.resolved(in: table.schema).value)
                }
                rowCount = try await apply(.options(table: table.name, values))
            }
            return rowCount
        case .index(let change):
            try await IndexChangeRun(sql: sql) { try await apply($0) }.perform(change)
        case .alter(let alteration):
            do { try await AlterTableRun(changes: self).perform(alteration) } catch let error
                as FlightError where alteration.ifExists && error.reason == .tableNotFound
            {
                // A table that a foreign key refers to isn't optional.
                if (try? sql.table(alteration.table)) != nil { throw error }
            }
        default: throw FlightError(.internal, "the statement changes no table")
        }
        return 0
    }

    private func perform(_ change: SQLObjectChange) async throws {
        guard parameters == nil else {
            throw FlightError(
                .invalidArgument,
                "the statement can't have parameters; write the values in its text")
        }
        try await objects.perform(change)
    }

    private func ifThere(_ isOptional: Bool, _ body: () async throws -> Void) async throws {
        do { try await body() } catch let error as FlightError
            where isOptional && error.code == .notFound && error.reason != .transactionNotFound
            && error.reason != .tableAltered
        {}
    }

    @discardableResult
    func apply(_ change: CatalogChange) async throws -> Int64 {
        try await commitTransaction(before: change)
        return try await host.apply(change)
    }

    /// Commits the client's transaction, unless it is already known that the change will be refused.
    func commitTransaction(before change: CatalogChange) async throws {
        guard transaction != nil else { return }
        try change.check(in: host.database)
        try await sql.commitImplicitly(transaction)
    }

    // MARK: CREATE TABLE

    private func perform(_ creation: SQLCreation) async throws -> Int64 {
        let old = try? sql.table(creation.table)
        let isView: Bool = host.database.catalog.objects.object(.view, named: creation.table) != nil
        if creation.ifNotExists, old != nil || isView { return 0 }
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
            host: host, name: old?.name ?? creation.table, isReplacing: creation.isReplacing)
        let oldKeys: [String] = Array(foreignKeys.keys(of: publication.name).keys)
        var newKeys: [ForeignKey] = []
        do {
            let rowCount =
                creation.reads == nil
                ? try await createEmpty(creation, publication, replaces: old != nil, &newKeys)
                : try await createFromQuery(creation, publication)
            if publication.name != creation.table {
                do {
                    try await host.apply(.rename(table: publication.name, to: creation.table))
                } catch let error as FlightError {
                    throw error.afterEffect("table \"\(publication.name)\" was replaced")
                }
            }
            try await foreignKeys.add(newKeys, replacing: oldKeys)
            return rowCount
        } catch let error as FlightError where creation.ifNotExists && error.reason == .tableExists
        {
            // Another client has just created it.
            return 0
        }
    }

    private func search(_ creation: SQLCreation, result: String) -> SQLSearchSteps {
        SQLSearchSteps(preparations: [], result: result, reads: creation.reads, tables: [])
    }

    private func createEmpty(
        _ creation: SQLCreation, _ publication: TablePublication, replaces: Bool,
        _ keys: inout [ForeignKey]
    ) async throws -> Int64 {
        func find(_ result: String) async throws -> ArrowRecordBatch {
            try await sql.process.findRows(
                creation.text, search(creation, result: result), parameters, in: nil)
        }
        let found: ArrowSchema = try await find("SELECT * FROM \(StatementTree.target)").schema
        let columns = ArrowSchema(
            sql.namedTypes.noted(
                in: FlightSQLColumn.removed(from: found).fields, definedBy: creation.text))
        let definition = try SQLTableDefinition(
            try await find(SQLTableDefinition.query), types: sql.namedTypes)
        let primaryKey = definition.primaryKey(in: columns)
        let schema = try await creation.schema(
            host.declaringTypes(
                of: definition.schema(columns, of: creation, evaluator: host.expressions),
                table: creation.table),
            primaryKey: primaryKey
        ).declaring(creation.declarations, table: creation.table, sql).namingPrimaryKey(
            creation.primaryKeyName)
        try host.access.requireSequences(of: schema.fields, after: nil)
        keys = try foreignKeys.resolve(
            creation.declarations.foreignKeys,
            of: ForeignKeyRun.Table(name: creation.table, schema: schema, primaryKey: primaryKey),
            isNew: true)
        func change(_ name: String) -> CatalogChange {
            .create(table: name, schema: schema, primaryKey: primaryKey)
        }
        try await commitTransaction(before: change(creation.table))
        guard replaces else {
            try await host.apply(change(creation.table))
            return 0
        }
        if !creation.declarations.isEmpty
            || schema.fields.contains(where: { !$0.sequenceNames.isEmpty })
        {
            try change(creation.table).check(in: host.database)
        }
        return try await publication.run { stagingTable, _ in
            try await host.apply(change(stagingTable))
            return 0
        }
    }

    /// The rows stream into a staging table, so their number isn't limited by memory.
    private func createFromQuery(
        _ creation: SQLCreation, _ publication: TablePublication
    ) async throws -> Int64 {
        if transaction != nil, let query = creation.reads {
            // A query that can't be bound leaves the transaction as it is.
            _ = try await sql.process.describe(SQLRequest(sql: query), from: .definitions)
        }
        try await sql.commitImplicitly(transaction)
        // The query of a temporary table reads the transaction's snapshot and changes, but takes no snapshot for it.
        var transactionScope: StatementScope?
        if let transaction, transaction.hasSnapshot, sql.temporaryDefinition != nil {
            transactionScope = try await sql.scope(in: transaction.name)
        }
        let search = search(creation, result: "SELECT * FROM \(StatementTree.target)")
        return try await publication.run { stagingTable, scope in
            try await host.load(into: stagingTable, operation: .upsert) { send in
                var decoder = FlightBatchDecoder(validation: .structure)
                let request = try SQLRequest(
                    sql: creation.text, change: search, parameters: parameters)
                try await sql.process.read(request, from: .scope(transactionScope ?? scope)) {
                    data in
                    if decoder.schema == nil {
                        _ = try decoder.decode(data)
                        guard let found = decoder.schema else { return }
                        let columns = FlightSQLColumn.removed(from: found).withoutNullType
                        let schema = try creation.schema(
                            host.declaringTypes(of: columns, table: creation.table), primaryKey: [])
                        try await host.apply(
                            .create(table: stagingTable, schema: schema, primaryKey: []))
                    }
                    // The last message has only the result's summary.
                    if data.appMetadata.readableBytes == 0 { try await send(data) }
                }
            }
        }
    }

    // MARK: ALTER TABLE

    private func partition(_ table: DatabaseState.TableOutline, by key: SQLPartitionKey)
        async throws
    {
        let value = try key.value(for: table.schema, primaryKey: table.primaryKey)
        // The partition key's columns count in the order of the primary key.
        let columns = table.primaryKey.filter(value.split(separator: ",").map(String.init).contains)
        let current = try withStatus { () throws(DatabaseError) in
            try host.database.table(named: table.name).partitionBy
        }
        guard current != columns else { return }
        try await apply(.partition(table: table.name, by: value))
    }

}

extension SQLCreation {
    /// The schema of the new table, with its partition key and options.
    fileprivate func schema(_ columns: ArrowSchema, primaryKey: [String]) throws -> ArrowSchema {
        options.applied(
            to: try partitionKey?.applied(to: columns, primaryKey: primaryKey) ?? columns)
    }
}

extension ArrowSchema {
    /// Columns of which nothing but nulls is known are whole numbers, as in DuckDB's own tables.
    var withoutNullType: ArrowSchema {
        ArrowSchema(
            fields.map { $0.type == .null ? ArrowField($0.name, .int32) : $0 }, metadata: metadata)
    }
}
