internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleStore
internal import MarbleViews

/// Plans an existing materialized view again (`docs/internals/view-changes.md`).
///
/// It has the node's permissions, like a refresh, so it never lets the view read a further table.
struct ViewReplanner {
    /// A plan that hasn't been compared with the catalog yet.
    struct Trial {
        var compiler: ViewCompiler
        var draft: ViewCompiler.Draft
        var planned: (view: MaterializedView, plan: ViewPlan?)
    }

    let view: MaterializedView
    var options: ViewOptions
    /// The columns that some sources are about to get, by their names.
    var schemas: [String: ArrowSchema] = [:]
    /// An ordinary view that is about to be replaced.
    var pending: SQLView?
    private let sql: SQLService
    private let caller: TableAccess
    private let program: ViewProgram
    private let table: DatabaseState.TableOutline

    private var catalog: SharedCatalog { sql.host.database.catalog }

    init(_ view: MaterializedView, sql: SQLService) throws {
        var host = sql.host
        caller = exchange(&host.access, with: TableAccess(nil, sql.host.database))
        (self.view, self.sql, program) = (
            view, SQLService(host: host, resources: sql.resources), try ViewProgram(view)
        )
        table = try self.sql.table(view.table)
        options = ViewOptions(
            isIncremental: view.isIncremental, intervalMilliseconds: view.intervalMilliseconds,
            freezeAfter: program.plan?.freeze?.optionMicroseconds.map { .microseconds($0) },
            isFinal: view.freeze?.isFinal == true,
            layout: table.partitioning.map { .kept($0.rowHash) })
    }

    /// Amends the view if its tables still fit, and otherwise defines its replacement, which the refreshes then build.
    func replan() async throws {
        let (compiled, tables) = (try await compile(), ViewTables(sql: sql))
        if let amended = amended(to: compiled) {
            try await sql.host.apply(.object(amended.amendment))
        } else {
            do {
                try await tables.create(compiled)
                try await sql.host.apply(.object(compiled.view.creation))
            } catch {
                await tables.discard(compiled.view)
                throw error
            }
        }
        // The next `REFRESH` tries again.
        try? await tables.reconcileIndexes(of: view.sources)
    }

    /// The view's replacement.
    func compile() async throws -> ViewCompiler.Compiled {
        let trial = try await trial()
        return try await trial.compiler.complete(
            trial.draft, planned: trial.planned,
            sources: view.sources.map { try sql.table($0.table) }, creator: caller)
    }

    /// Throws if the view would no longer be valid.
    func trial() async throws -> Trial {
        var query = try StoredQuery(view, program, objects: catalog.objects) {
            try schemas[$0] ?? sql.table($0).schema
        }
        var next = MaterializedView(
            id: RandomID.make(), name: view.name, stagingTable: StagingTable.name(RandomID.make()))
        (next.isReplacing, next.slot, next.query) = (true, view.slot, view.query)
        next.isPaused = view.isPaused
        if !query.isExact {
            query.queries = query.queries.map { own in
                let name = own.name == StoredQuery.name ? view.name : own.name
                let text = sql.namedTypes.expanded(
                    in: SQLView(name: name, aliases: [], query: own.query)
                ).query
                return SQLView(
                    name: own.name,
                    aliases: own.name == StoredQuery.name
                        ? table.schema.fields.map(\.name) : own.aliases, query: text)
            }
        }
        if pending != nil || view.replacedViews != nil {
            next.query =
                query.queries.last.flatMap { query.shown($0.query, objects: catalog.objects) }
                ?? view.query
            try copyReplacedViews(into: &query)
        }
        next.views = query.queries.dropLast().map(\.name)
        guard !query.isExact else { return try await trial(of: query, as: next) }
        // The columns that were added since the view's creation follow the used ones. The query may mention others there.
        let uses = query.queries.map { SQLTableUse($0.query) }
        for keepsMentioned in [false, true] {
            var narrowed = query
            for number in narrowed.tables.indices {
                let columns = narrowed.tables[number].columns
                let last = columns.lastIndex { column in
                    column.isUsed || keepsMentioned && uses.contains { $0.mentions(column.name) }
                }
                narrowed.tables[number].columns = Array(columns.prefix((last ?? 0) + 1))
            }
            if let trial = try? await trial(of: narrowed, as: next) { return trial }
        }
        return try await trial(of: query, as: next)
    }

    /// Throws if a rollup has a value that its new types can't hold, as a sum can with a larger scale.
    func checkFrozenRows(fit schema: ArrowSchema) async throws {
        guard view.freeze != nil else { return }
        for (old, new) in zip(table.schema.fields, schema.fields)
        where !TypeWidening.allows(old, new) {
            guard let type = new.sqlTypeName else { continue }
            _ = try await sql.process.texts(
                of:
                    "SELECT CAST(max(CAST(\(old.name.sqlName) AS \(type))) AS VARCHAR) FROM \(table.name.sqlName)",
                from: .refresh(sql.host.state(of: [table.name])))
        }
    }

    /// A compiler that sees empty tables in place of those of a query.
    private func compiler(for query: StoredQuery) async throws -> ViewCompiler {
        var standIns: [DatabaseState] = []
        for table in query.tables { standIns.append(try await table.standIn(by: sql.process)) }
        // The result doesn't depend on these tables, so they aren't sources.
        let known = Set((query.tables.map(\.name) + query.queries.map(\.name)).map(\.sqlKey))
        for name in try query.queries.flatMap(Self.relations) where !known.contains(name.sqlKey) {
            guard let other = try? sql.table(name) else { continue }
            standIns.append(
                try DatabaseState(rows: .empty(ArrowSchema(other.schema.fields)), named: name))
        }
        return ViewCompiler(
            sql: sql, timeZone: program.timeZone,
            standIns: try sql.host.database.reader.state(of: []).adding(standIns))
    }

    private func trial(of query: StoredQuery, as next: MaterializedView) async throws -> Trial {
        let compiler = try await compiler(for: query)
        var queries = query.queries
        let schema = try await schema(of: &queries, isExact: query.isExact, by: compiler)
        let isRounded = zip(table.schema.fields, schema.fields).contains {
            $0.type != $1.type && $1.type == .float64
        }
        var draft = ViewCompiler.Draft(
            view: next, queries: queries, schema: schema, options: options, basis: view,
            hasSameResults: view.replacedViews == nil && !isRounded)
        draft.view.sources = query.tables.map(\.source)
        let planned = try await compiler.plan(draft)
        try program.checkFrozenBuckets(
            of: table, areKeptBy: options.isIncremental ? planned.plan : nil, schema,
            timeZone: program.timeZone)
        return Trial(compiler: compiler, draft: draft, planned: planned)
    }

    /// The view's columns with their new types, and its table's options. The query loses the columns that a star has gained.
    private func schema(of queries: inout [SQLView], isExact: Bool, by compiler: ViewCompiler)
        async throws -> ArrowSchema
    {
        let names = table.schema.fields.map(\.name)
        // Aliases apply by position, so they would hide that a column has moved.
        let isAliased = isExact && queries.last?.aliases.isEmpty == false
        let expected = isAliased ? try await formerNames() : names
        var fields = try await Self.fields(of: queries, dropsAliases: isAliased, by: compiler)
        // The name of an expression can differ between DuckDB's versions, and after the rename of a table in it.
        let hasOtherViews = pending != nil || view.replacedViews != nil
        let isMoved = zip(fields, expected).contains {
            $0.name != $1 && (expected.contains($0.name) || hasOtherViews && !$1.contains("("))
        }
        if fields.count != expected.count || isMoved, let own = queries.popLast() {
            guard isExact else { throw Self.refusal("its query would have other columns") }
            // DuckDB appends a number to a repeated name, so the name may now stand for the added column.
            let added = Set(fields.map(\.name.sqlKey)).subtracting(expected.map(\.sqlKey))
            if let name = expected.first(where: { added.contains("\($0)_1".sqlKey) }) {
                throw Self.refusal("its query would have two columns named \"\(name)\"")
            }
            queries.append(
                SQLView(
                    name: own.name, aliases: own.aliases,
                    query: "SELECT \(expected.sqlList) FROM (\(own.query)\n)"))
            fields = try await Self.fields(of: queries, dropsAliases: false, by: compiler)
        }
        for (position, name) in zip(fields.indices, names) { fields[position].name = name }
        var metadata: ArrowMetadata = [:]
        for name in SQLMaterializedView.tableOptionNames.compactMap(TableOptions.Name.init)
        where name != .retentionColumn {
            metadata[name.metadataKey] = table.options.texts[name]
        }
        return ArrowSchema(fields, metadata: metadata)
    }

    /// The names that the query gave its columns when it was last planned, without the view's aliases.
    private func formerNames() async throws -> [String] {
        var query = try StoredQuery(view, program, objects: catalog.objects) {
            try sql.table($0).schema
        }
        for number in query.tables.indices {
            for (position, column) in query.tables[number].columns.enumerated()
            where !column.type.isEmpty && column.current?.sqlTypeName != column.type {
                query.tables[number].columns[position].current = nil
            }
        }
        return try await Self.fields(
            of: query.queries, dropsAliases: true, by: compiler(for: query)
        ).map(\.name)
    }

    /// The columns of the last query.
    private static func fields(of queries: [SQLView], dropsAliases: Bool, by compiler: ViewCompiler)
        async throws -> [ArrowField]
    {
        let last = queries.suffix(1).map {
            SQLView(name: $0.name, aliases: dropsAliases ? [] : $0.aliases, query: $0.query)
        }
        return try await compiler.process(with: queries.dropLast() + last).storedSchema(
            of: "SELECT * FROM \(StoredQuery.name.sqlName) LIMIT 0"
        ).fields
    }

    /// The new definitions have the sources' current names, which therefore become the original ones.
    private func copyReplacedViews(into query: inout StoredQuery) throws {
        var definitions = Dictionary(query.current.map { ($0.name.sqlKey, $0) }) { first, _ in first
        }
        let replaced = try (view.replacedViews ?? []).compactMap {
            catalog.objects.object(.view, named: $0)
        }.map {
            try ViewDefinition($0).view(named: $0.name, hasSameSources: false)
        }
        for own in replaced.filter({ $0.name.sqlKey != pending?.name.sqlKey })
            + (pending.map { [$0] } ?? [])
        {
            let names = try sql.resolver.names(ofNew: own)
            guard
                names.tables.allSatisfy({ name in
                    view.sources.contains { $0.table.sqlKey == name.sqlKey }
                })
            else {
                throw Self.refusal("view \"\(own.name)\" would make it read a further table")
            }
            for read in names.views {
                definitions[read.name.sqlKey] = sql.namedTypes.expanded(in: read)
            }
        }
        var (ordered, read): ([SQLView], Set<[UInt8]>) = ([], [])
        func visit(_ name: String) throws {
            guard read.insert(name.sqlKey).inserted, let own = definitions[name.sqlKey] else {
                return
            }
            for other in try Self.relations(of: own) { try visit(other) }
            ordered.append(own)
        }
        try visit(StoredQuery.name)
        query.queries = ordered
        query.tables = try query.tables.filter { read.contains($0.currentName.sqlKey) }.map {
            try OriginalTable(
                ViewSource(allOf: $0.currentName, $0.currentSchema), of: view,
                schema: $0.currentSchema)
        }
    }

    /// The view with a new definition; nil if that requires other tables.
    private func amended(to compiled: ViewCompiler.Compiled) -> MaterializedView? {
        var next = compiled.view
        next.sources = view.sources.compactMap { old in
            compiled.view.sources.first { $0.table == old.table }
        }
        guard next.sources.count == view.sources.count, next.succession?.keepsKey == true,
            compiled.program.plan?.jsonText == program.plan?.jsonText,
            table.schema.fields.elementsEqual(compiled.schema.fields, by: TypeWidening.isSame)
        else { return nil }
        (next.id, next.stagingTable, next.stageTables) = (
            view.id, view.stagingTable, view.stageTables
        )
        (next.isPublished, next.revision, next.succession) = (true, view.revision, view.succession)
        return next
    }

    private static func relations(of view: SQLView) throws -> [String] {
        try parsing { () throws(SQLError) in
            try SQLResolvedText(view.text, path: SQLSearchPath()).relations
        }
    }

    private static func refusal(_ cause: String) -> FlightError {
        FlightError(.failedPrecondition, cause)
    }
}
