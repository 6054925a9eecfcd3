internal import MarbleArrow
internal import MarbleDB
package import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Receives a table or rollup from a backup. It needs the roles of the equivalent `CREATE` statement.
package struct RestoreRun {
    /// Writes the stream's rows to a staging table. It throws if rows are missing.
    typealias Loader = (_ stagingTable: String) async throws -> Void

    private let sql: SQLService
    private let name: String
    private let isReplacing: Bool
    private let request: RestoreRequest

    package init(_ session: SQLSession, ingest: IngestRequest, request: RestoreRequest) async throws
    {
        let run = try await IngestRun(session, ingest: ingest, driverTransaction: nil)
        guard ingest.transaction == nil, !QualifiedName.isTemporary(run.ingest.table),
            !StagingTable.isName(run.ingest.table), ingest.ifMissing == .create,
            ingest.ifThere == .fail || ingest.ifThere == .replace
        else {
            throw FlightError(
                .invalidArgument,
                "a restore can only create or replace a permanent table or rollup, outside a transaction; choose another name or mode"
            )
        }
        var sql: SQLService = run.sql
        sql.notices = StatementNotices()
        (self.sql, self.request) = (sql, request)
        (name, isReplacing) = (run.ingest.table, ingest.ifThere == .replace)
    }

    /// Publishes all rows of a stream or none, and returns their number and the notices.
    package func perform(_ messages: some AsyncSequence<FlightData, any Error>) async throws -> (
        rowCount: Int64, notices: [String]
    ) {
        try await sql.authorize {
            try $0.require(isReplacing ? .admin : .writer, table: name, for: "this restore")
        }
        let target: String = try targetName()
        var stream = RestoreStream(messages.makeAsyncIterator(), sql: sql, name: name)
        let schema: ArrowSchema = try renamingTakenIndexes(in: await stream.schema(), of: target)
        func load(into stagingTable: String) async throws {
            try await stream.load(schema.fields, into: stagingTable, rowCount: request.rowCount)
        }
        if let rollup = request.rollup {
            try await RollupRestoreRun(
                sql: sql, name: target, isReplacing: isReplacing, rollup: rollup
            ).perform(schema, load) { stage, columns in
                try await stream.loadSessions(
                    into: stage, as: columns, rowCount: rollup.sessionCount ?? 0)
            }
        } else {
            try await TableRestoreRun(
                sql: sql, name: target, isReplacing: isReplacing, request: request
            ).perform(schema, load)
        }
        return (Int64(request.rowCount), sql.notices?.all ?? [])
    }

    /// Returns the spelling of what the restore replaces. It throws before the upload if the name isn't available.
    private func targetName() throws -> String {
        let catalog: SharedCatalog = sql.host.database.catalog
        guard catalog.objects.object(.view, named: name) == nil else {
            throw FlightError(
                .alreadyExists,
                "view \"\(name)\" exists already; drop it first, or choose another name",
                reason: .objectExists)
        }
        guard let old = try? sql.table(name) else { return name }
        guard isReplacing else { throw SQLService.tableExists(old.name, wanted: name) }
        guard !catalog.tablesOfSources.contains(old.name) else {
            throw FlightError(
                .failedPrecondition,
                "a source writes table \"\(old.name)\", and its position would not match the restored rows; restore under another name, or remove that source first",
                reason: .objectInUse)
        }
        let isView: Bool = catalog.views.owner(of: old.name) != nil
        guard isView == (request.rollup != nil) else {
            throw FlightError(
                .failedPrecondition,
                "\"\(old.name)\" is a \(isView ? "materialized view, which a table" : "table, which a rollup") can't replace; drop it first, or choose another name"
            )
        }
        return old.name
    }

    /// Renames each index whose name another table of the schema has, because `DROP INDEX` would then find neither.
    private func renamingTakenIndexes(in schema: ArrowSchema, of target: String) throws
        -> ArrowSchema
    {
        let given = try TableConstraints(declaredIn: schema, table: target)
        func isTaken(_ index: String) -> Bool {
            sql.host.database.catalog.tables(withIndex: index, prefix: target).contains {
                $0 != target
            }
        }
        var used: Set<[UInt8]> = Set(
            (given.checks.map(\.name) + (given.unique + given.indexes).map(\.name)).map(\.sqlKey))
        var (unique, indexes): ([TableIndex], [TableIndex]) = (given.unique, given.indexes)
        for (position, index) in given.indexes.enumerated() where isTaken(index.name) {
            var renamed: TableIndex = index
            for number in 2... {
                renamed.name = "\(index.name)_\(number)"
                if !isTaken(renamed.name), used.insert(renamed.name.sqlKey).inserted { break }
            }
            indexes[position] = renamed
            unique = unique.map { $0 == index ? renamed : $0 }
            sql.notices?.add(
                "index \"\(index.name)\" was restored as \"\(renamed.name)\", because its name is in use"
            )
        }
        guard indexes != given.indexes else { return schema }
        return try TableConstraints(
            checks: given.checks, unique: unique, indexes: indexes, schema: schema, table: target
        ).declared(in: schema)
    }

}
