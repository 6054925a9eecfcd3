internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Runs a statement about schemas or views. Like other DDL, it commits the client's transaction just before it changes the catalog.
struct ObjectChangeRun: Sendable {
    let sql: SQLService
    let transaction: SQLTransaction?

    private var database: Database { sql.host.database }

    /// The caller has linearized.
    func perform(_ change: SQLObjectChange) async throws {
        switch change {
        case .createSchema(let name, let ifExists): try await createSchema(name, ifExists)
        case .dropSchema(let name, let ifExists, let isCascading):
            guard !Self.isMain(name) else {
                throw FlightError(
                    .invalidArgument, "the schema main can't be dropped; drop its tables instead")
            }
            if isCascading { try await DependentViews(objects: self).drop(readingSchema: name) }
            let sources: [MaterializedView.Source] = database.catalog.views.all.flatMap(\.sources)
            try await apply(
                .drop(.schema, name: name, isCascading: isCascading),
                ignoring: ifExists ? .objectNotFound : nil)
            if !sources.isEmpty {
                try? await ViewTables(sql: sql).reconcileIndexes(of: sources)
            }
        case .createView(let view, let ifExists): try await create(view, ifExists)
        case .dropView(let name, let ifExists, let isCascading):
            try checkNoTable(name, remedy: "DROP TABLE")
            // As in DuckDB, no other ordinary view goes with it.
            if isCascading, let view = database.catalog.objects.object(.view, named: name) {
                try await DependentViews(objects: self).drop(reading: [view.name])
            }
            try await apply(
                .drop(.view, name: name, isCascading: false),
                ignoring: ifExists ? .objectNotFound : nil)
        case .renameView(let name, let other, let ifExists):
            try checkNoTable(name, remedy: "ALTER TABLE")
            try await apply(
                .renameView(name, to: other), ignoring: ifExists ? .objectNotFound : nil)
        case .createMaterializedView(let view, let ifExists):
            try await MaterializedViewRun(self).create(view, ifExists)
        case .dropMaterializedView(let name, let ifExists, let isCascading):
            try await MaterializedViewRun(self).drop(
                name, ifExists: ifExists, isCascading: isCascading)
        case .alterMaterializedView(let name, let action, let ifExists):
            try await MaterializedViewRun(self).alter(name, by: action, ifExists: ifExists)
        case .pauseMaterializedView(let name, let isPaused, let ifExists):
            try await ViewPause(objects: self).set(name, isPaused: isPaused, ifExists: ifExists)
        case .refreshMaterializedView(let name): try await MaterializedViewRun(self).refresh(name)
        case .refreshBuckets(let name, let range):
            try await MaterializedViewRun(self).refresh(name, in: range)
        case .sequence(let change):
            try await SequenceChangeRun(objects: self, change: change).perform()
        case .connector(let change): try await ConnectorRun(objects: self).perform(change)
        }
    }

    static func isMain(_ schema: String) -> Bool {
        schema.sqlKey == QualifiedName.defaultSchema.sqlKey
    }

    /// A stored name without its schema.
    func ownName(of stored: String) -> String {
        database.catalog.objects.qualifiedName(ofStored: stored).name
    }

    // MARK: Changing the catalog

    /// Commits the client's transaction, unless it is already known that a change will be refused.
    ///
    /// - Parameter isCheckedFirst: whether this node checks the change even without a transaction.
    func commitTransaction(before change: CatalogChange, isCheckedFirst: Bool = false) async throws
    {
        if isCheckedFirst || transaction != nil, (try? change.check(in: database)) == nil {
            // A follower may not have applied the statement's earlier changes yet.
            try await sql.host.linearize()
            try change.check(in: database)
        }
        try await sql.commitImplicitly(transaction)
    }

    /// The same before `CASCADE` changes the tables that use a kind of object.
    func commitTransaction(beforeCascadeTo tables: [String], using kind: String) async throws {
        guard tables.allSatisfy({ sql.host.access.allows(.admin, table: $0) }) else {
            throw sql.host.access.denial(
                .admin, of: "a table that uses the \(kind)", for: "CASCADE")
        }
        try await sql.commitImplicitly(transaction)
    }

    /// - Parameter ignored: the reason of a refusal which means that there is nothing to do.
    @discardableResult
    func apply(
        _ change: CatalogChange, isCheckedFirst: Bool = false, ignoring ignored: ErrorReason? = nil
    ) async throws -> Int64 {
        do {
            try await commitTransaction(before: change, isCheckedFirst: isCheckedFirst)
            return try await sql.host.apply(change)
        } catch let error as FlightError where error.reason == ignored {
            return 0
        }
    }

    func apply(_ change: ObjectChange, ignoring ignored: ErrorReason?) async throws {
        try await apply(.object(change), isCheckedFirst: true, ignoring: ignored)
    }

    // MARK: Schemas

    private func createSchema(_ name: String, _ ifExists: SQLObjectChange.IfExists) async throws {
        guard !Self.isMain(name) else {
            if ifExists == .keep { return }
            throw FlightError(
                .alreadyExists, "schema \"main\" exists already; choose another name",
                reason: .objectExists)
        }
        if ifExists == .replace, database.catalog.objects.object(.schema, named: name) != nil {
            // Only an empty schema can be replaced, and that changes nothing.
            let removal = ObjectChange.drop(.schema, name: name, isCascading: false)
            return try CatalogChange.object(removal).check(in: database)
        }
        try await apply(
            .define(CatalogObject(kind: .schema, name: name), isReplacing: false),
            ignoring: ifExists == .fail ? nil : .objectExists)
    }

    // MARK: Views

    func checkNoTable(_ name: String, remedy: String) throws(FlightError) {
        guard let table = try? sql.table(name) else { return }
        try withStatus { () throws(DatabaseError) in
            try database.catalog.views.checkWritable(table.name)
        }
        throw FlightError(.failedPrecondition, "\"\(name)\" is a table, not a view; use \(remedy)")
    }

    private func create(_ view: SQLView, _ ifExists: SQLObjectChange.IfExists) async throws {
        let table: DatabaseState.TableOutline? = try? sql.table(view.name)
        let exists: Bool =
            table != nil || database.catalog.objects.object(.view, named: view.name) != nil
        if exists, ifExists == .keep { return }
        if let table { throw SQLService.tableExists(table.name, wanted: view.name) }
        if !exists { try TemporaryLimits.checkRoom(for: view.name, in: sql) }
        let old =
            ifExists == .replace ? database.catalog.objects.object(.view, named: view.name) : nil
        let readers = old.map { FollowingViews(sql: sql, relation: $0.name) }
        var object = try await ViewBinder(sql: sql).definition(of: view).object(named: view.name)
        // Materialized views know it by this spelling.
        if let old, database.catalog.views.all.contains(where: { $0.views.contains(old.name) }) {
            object.name = old.name
        }
        try await readers?.check(definition: view)
        try await apply(
            .define(object, isReplacing: ifExists == .replace),
            ignoring: ifExists == .keep ? .objectExists : nil)
        await readers?.waitForRebuilds()
    }
}
