internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Checks and plans a materialized view, with the permissions of its creator. It changes nothing.
struct ViewCompiler {
    /// A query whose names are resolved.
    struct Draft {
        /// Its sources have all columns that the query may use.
        var view: MaterializedView
        /// The views that the query reads, and then the query, with the sources' original names.
        var queries: [SQLView]
        var schema: ArrowSchema
        var options: ViewOptions
        /// The view from whose definition it is derived.
        var basis: MaterializedView?
        /// Whether the frozen rows that it inherits are those that its query would have computed.
        var hasSameResults: Bool
        /// For a restored rollup, this is the key of the backup's rows, which it inherits instead of a predecessor's.
        var restoredKey: [String]?

        /// A new full refresh claims all columns that its query needs in order to bind, because release 0.4.0 hides the others.
        var claimsOnlyUsedColumns: Bool { basis != nil }
    }

    struct Compiled {
        /// Nil for a view that every node stores.
        var layout: ViewLayout?
        var view: MaterializedView
        var program: ViewProgram
        var schema: ArrowSchema
        /// As they were before the planning.
        var sources: [DatabaseState.TableOutline]
        /// Those of a rollup that reads a materialized view.
        var retentionRules: [RetentionRule]
    }

    let sql: SQLService

    /// The view's time zone; nil for UTC.
    private let timeZone: String?
    /// See `SQLProcessClient.standIns`.
    private let standIns: DatabaseState?

    init(sql: SQLService) { self.init(sql: sql, timeZone: sql.session?.timeZone, standIns: nil) }

    init(sql: SQLService, timeZone: String?, standIns: DatabaseState?) {
        (self.sql, self.timeZone, self.standIns) = (sql, timeZone, standIns)
    }

    private var catalog: SharedCatalog { sql.host.database.catalog }

    func compile(_ statement: SQLMaterializedView, isReplacing: Bool, restoredKey: [String]? = nil)
        async throws -> Compiled
    {
        let name: String =
            catalog.views.named(statement.view.name).first?.name ?? statement.view.name
        var view: MaterializedView = MaterializedView(
            id: RandomID.make(), name: name, stagingTable: StagingTable.name(RandomID.make()))
        view.isReplacing = isReplacing
        var options = ViewOptions(
            isFinal: statement.isFinal, layout: statement.partitionKey.map(ViewLayout.Request.init))
        try options.apply(statement.options)
        let names: StatementNames = try sql.resolver.names(ofNew: statement.view)
        let sources: [DatabaseState.TableOutline] = names.tables.compactMap { try? sql.table($0) }
        guard
            !(sources.map(\.name) + names.views.map(\.name)).contains(where: {
                QualifiedName.isTemporary($0) || StagingTable.isName($0)
            })
        else {
            throw FlightError(
                .invalidArgument,
                "a materialized view can't read a temporary table or view; use a permanent one")
        }
        if let table = names.tables.compactMap(SystemTableName.name).first {
            throw FlightError(
                .invalidArgument,
                "a materialized view can't read the system table \"marble.\(table)\", whose changes aren't logged; use an ordinary view"
            )
        }
        let all: String = "SELECT * FROM \(statement.view.name.sqlName)"
        let schema: ArrowSchema = try await sql.bound(to: names).process.storedSchema(
            of: "\(all) LIMIT 0")
        (view.query, view.views) = (statement.view.query, names.views.dropLast().map(\.name))
        view.sources = sources.map { ViewSource(allOf: $0.name, $0.schema) }
        // A named type may be dropped or replaced later, and so may an ordinary view in the query.
        let draft = Draft(
            view: view, queries: names.views.map(sql.namedTypes.expanded(in:)), schema: schema,
            options: options,
            hasSameResults: catalog.views.owner(of: name)?.query == view.query
                && view.views.isEmpty,
            restoredKey: restoredKey
        )
        return try await complete(
            draft, planned: plan(draft), sources: sources, creator: sql.host.access)
    }

    /// A client of the SQL process that sees the sources, and some views of them.
    func process(with views: [SQLView] = []) throws -> SQLProcessClient {
        SQLProcessClient(
            sql: try sql.bound(to: StatementNames(views: views)), standIns: standIns,
            timeZone: timeZone)
    }

    /// Plans a query, and finds the columns that it uses. The plan has the sources' current names.
    ///
    /// - Returns: for a full refresh, a plan that only yields the key, if there is one.
    func plan(_ draft: Draft) async throws -> (view: MaterializedView, plan: ViewPlan?) {
        var view = draft.view
        (view.isIncremental, view.intervalMilliseconds) = (
            draft.options.isIncremental, draft.options.intervalMilliseconds
        )
        let all = "SELECT * FROM \(draft.queries.last?.name.sqlName ?? "")"
        let (process, bound) = try (process(), process(with: draft.queries))
        let isUpgraded = isUpgraded(draft)
        let planner = try await planner(
            process, versionMax: !isUpgraded ? 1 : hasVersion3(draft) ? 3 : 2)
        var result: ViewPlan?
        if view.isIncremental {
            let types: [String] = try await columnTypes(of: all, by: bound)
            let plan: ViewPlan
            do {
                plan = try await self.plan(draft.queries, types: types, by: planner)
            } catch let error as FlightError where error.code == .unimplemented {
                if !isUpgraded { try await checkVersion(of: draft.queries, types: types, process) }
                // That error recommends a full refresh.
                try await checkFullRefresh(of: "\(all) LIMIT 0", by: bound)
                throw error
            }

            (view.isVolatile, result) = (plan.readsClock, plan)
            view.sources = try plan.sources.map { table, columns in
                guard
                    let source = draft.view.sources.first(where: { $0.original?.table == table })?
                        .using(columns),
                    source.columns.count == columns.count
                else {
                    throw FlightError(
                        .failedPrecondition,
                        "the query no longer fits the columns of table \"\(table)\"; use CREATE OR REPLACE MATERIALIZED VIEW"
                    )
                }
                return source
            }
        } else {
            view.isVolatile = try await planner.isVolatile(draft.queries.map(\.query))
            result = try await keyPlan(of: all, draft.queries, by: planner, bound)
            let uses = draft.queries.map { SQLTableUse($0.query) }
            // A plan omits the order of a subquery, on which `list` or `LIMIT` can depend.
            let trustsPlan =
                draft.claimsOnlyUsedColumns && !view.isVolatile
                && !uses.contains { $0.mentions("order") }
            let planned = trustsPlan ? result?.sources : nil
            let readsAll =
                !isUpgraded || planned == nil && uses.contains(where: \.readsUnnamedColumns)
            view.sources = Dictionary(view.sources.map { ($0.table, $0) }) { first, _ in first }
                .values.map { source in
                    guard !readsAll, let original = source.original else { return source }
                    let used = original.columns.filter { column in
                        planned.map { $0[original.table]?.contains(column) == true }
                            ?? uses.contains { $0.mentions(column) }
                    }
                    return used.isEmpty && !draft.claimsOnlyUsedColumns
                        ? source : source.using(used)
                }
        }
        view.sources.sort { $0.table < $1.table }
        let names = SourceNames(toCurrent: view.sources)
        result?.rename(tables: names.table, columns: names.column)
        if view.isIncremental, let plan = result {
            result = try await FreezePlanner(sql: sql, planner: planner, draft: draft).freezing(
                plan, of: &view)
        }
        if let freeze = result?.freeze {
            if isUpgraded, freeze.hasOutput {
                view.freeze?.bucketColumn = draft.schema.fields[freeze.outputPosition].name
            }
        }
        if !isUpgraded {
            for number in view.sources.indices { view.sources[number].original = nil }
        }
        return (view, result)
    }

    /// An existing view keeps its kind of states, which its stages have.
    private func hasVersion3(_ draft: Draft) -> Bool {
        draft.basis.map { (try? ViewProgram($0))?.plan?.version == 3 }
            ?? sql.host.database.membersHave(.watermarks)
    }

    /// A revision proves the feature while that of a member is unknown.
    private func isUpgraded(_ draft: Draft) -> Bool {
        draft.basis?.revision != nil || sql.host.database.membersHave(.viewPlans)
    }

    /// Adds what depends on the catalog: stages, keys, retention, and the relation to the view that it replaces.
    func complete(
        _ draft: Draft, planned: (view: MaterializedView, plan: ViewPlan?),
        sources: [DatabaseState.TableOutline], creator: TableAccess
    ) async throws -> Compiled {
        var view = planned.view
        let isUpgraded = view.sources.first.map { $0.original != nil } ?? isUpgraded(draft)
        var program = ViewProgram(
            views: view.isIncremental ? [] : draft.queries, timeZone: timeZone)
        if isUpgraded, view.isIncremental || draft.claimsOnlyUsedColumns {
            program.queries = view.isIncremental ? draft.queries : []
        }
        if view.isIncremental, let plan = planned.plan {
            program.plan =
                isUpgraded
                ? PlanIndexer.indexed(plan, sources: plan.sourceTraits(in: catalog)) : plan
        }
        let used = Dictionary(uniqueKeysWithValues: view.sources.map { ($0.table, $0.columns) })
        for table in sources {
            // The next write could give it a type.
            guard
                let field = table.schema.fields.first(where: {
                    $0.type == .null && used[table.name]?.contains($0.name) == true
                })
            else { continue }
            throw FlightError(
                .failedPrecondition,
                "column \"\(field.name)\" of table \"\(table.name)\" has no type yet; set one with ALTER TABLE"
            )
        }
        var keys = ViewKeys(catalog)
        let old = draft.basis ?? catalog.views.owner(of: view.name)
        if let key = draft.restoredKey {
            program.frozenKey = key
            program.plan?.freeze?.inheritedMicroseconds = CommitTime.now.microseconds
        } else if view.freeze != nil {
            // `EXPLAIN` shows the key, and needs no role for the view's name.
            let inherits = view.isReplacing && sql.host.access.allows(.reader, table: view.name)
            program.frozenKey = inherits ? keys.frozenKey(ofNew: view) : []
            if let old, let freeze = try? ViewProgram(old).plan?.freeze {
                program.plan?.freeze?.inheritedMicroseconds =
                    draft.hasSameResults
                    ? freeze.inheritedMicroseconds : CommitTime.now.microseconds
            }
        }
        if !view.isIncremental, let plan = planned.plan {
            let sourceKeys = keys.sourceKeys(of: view).filter {
                Set($0.value).isSubset(of: used[$0.key] ?? [])
            }
            program.key = KeyDerivation.key(of: plan, sourceKeys: sourceKeys)
            if program.key != nil { program.sourceKeys = sourceKeys }
        }
        let key = keys.key(of: view, program: program, schema: draft.schema)
        func layout() throws -> ViewLayout? {
            try draft.options.layout.map {
                try ViewLayout($0, schema: draft.schema, plan: program.plan, key: key, on: sql.host)
            }
        }
        // A refresh finds the rows of a top N by an index only on the node that stores them.
        if isUpgraded, try layout().map({ $0.stageHashes != nil }) != false {
            program.plan?.storeLastStageInView()
        }
        view.stageTables = (program.plan.map { StageSQL.all(of: $0) } ?? []).map { _ in
            StagingTable.name(RandomID.make())
        }
        if let old, view.isReplacing, isUpgraded {
            let keepsKey = keys.key(of: old) == key
            // A rollup takes the old rows of its table for frozen buckets.
            let acceptsRows =
                view.freeze == nil || old.freeze != nil
                || draft.basis != nil && old.isOutdated != true
            // Final results are only appended, so they can't continue a table that has open windows.
            let hasOpenRows = view.freeze?.isFinal == true && old.freeze?.isFinal != true
            view.succession = .init(
                of: old, isDerived: draft.basis != nil, keepsKey: keepsKey,
                keepsTable: keepsKey && acceptsRows && !hasOpenRows && draft.restoredKey == nil
                    && catalog.failure(of: old) == nil)
        }
        view.plan = String(
            buffer: try ByteBuffer(json: SourceNames(toOriginal: view.sources).applied(to: program))
        )
        let rules: [RetentionRule] =
            view.followsWatermarks
            ? view.streams
            : try await RetentionRuleFinder(
                catalog: catalog, process: process()
            ).rules(of: view, program: program)
        if isUpgraded || sql.host.database.membersHave(.rollupRules), let plan = program.plan {
            record(rules, in: &view, isAdditive: plan.isAdditive) {
                draft.basis?.freeze?.yields(to: $0) ?? !creator.allows(.writer, table: $0)
            }
        }
        view.writableRelations = writableRelations(of: view, basis: draft.basis, creator: creator)
        let compiled: Compiled = Compiled(
            layout: try layout(), view: view, program: program,
            schema: try schemaWithOptions(of: draft, view), sources: sources, retentionRules: rules)
        // An existing rollup reports a conflict when it is refreshed.
        if draft.basis?.freeze == nil { try checkRetention(for: compiled) }
        return compiled
    }

    /// The schema of the view's table. By default, a replacement keeps the retention of its predecessor.
    private func schemaWithOptions(of draft: Draft, _ view: MaterializedView) throws -> ArrowSchema
    {
        let schema = draft.options.ofTable.applied(to: draft.schema)
        let given = schema.metadata
        let (periodKey, columnKey) = (
            TableOptions.Name.retention.metadataKey, TableOptions.Name.retentionColumn.metadataKey
        )
        let inherits =
            draft.basis == nil && draft.restoredKey == nil && view.isReplacing && view.freeze != nil
            && catalog.views.owner(of: view.name) != nil
        let inherited = inherits ? (try? sql.table(view.name))?.options.texts[.retention] : nil
        guard let text = given[periodKey] ?? inherited else { return schema }
        guard let period = OptionQuantity.duration(text) else {
            throw FlightError(
                .invalidArgument,
                "the option retention is \(String(text.prefix(64)).sqlText); specify an interval such as '30 days'"
            )
        }
        if view.freeze != nil, !isUpgraded(draft) {
            try sql.host.require(.viewPlans, for: "the retention of a materialized view")
        }
        let column = given[columnKey] ?? view.freeze?.bucketColumn ?? ""
        try withStatus { () throws(DatabaseError) in
            try BucketRetention(of: view, period: period, column: column).check()
        }
        var metadata = schema.metadata
        metadata[periodKey] = text
        metadata[columnKey] = column
        return ArrowSchema(schema.fields, metadata: metadata)
    }

    /// Throws if the rows behind a rollup's source would expire before their bucket is frozen.
    func checkRetention(for compiled: Compiled) throws(FlightError) {
        for rule in compiled.retentionRules {
            try withStatus { () throws(DatabaseError) in
                try catalog.check(
                    rule, of: compiled.view,
                    namesTable: sql.host.access.allows(.reader, table: rule.table))
            }
        }
    }

    /// Stores in a rollup's definition what it requires of retention, and whether its creator may require that.
    private func record(
        _ rules: [RetentionRule], in view: inout MaterializedView, isAdditive: Bool,
        isReadOnly: (String) -> Bool
    ) {
        guard var freeze = view.freeze else { return }
        let readOnly: [String] = Set(catalog.views.dependencies(of: view)).filter(isReadOnly)
            .sorted()
        if !rules.isEmpty { freeze.retentionRules = rules }
        if !readOnly.isEmpty {
            freeze.readOnlyRelations = readOnly
            freeze.isAdditive = isAdditive
        }
        view.freeze = freeze
    }

    /// See `MaterializedView.writableRelations`. A view that is planned again keeps the rights of its creator.
    private func writableRelations(
        of view: MaterializedView, basis: MaterializedView?, creator: TableAccess
    ) -> [String]? {
        guard view.freeze == nil else { return nil }
        if let basis { return basis.writableRelations }
        guard !creator.isUnrestricted, sql.host.database.membersHave(.checkedExpiry) else {
            return nil
        }
        return Set(catalog.views.dependencies(of: view)).filter {
            creator.allows(.writer, table: $0)
        }.sorted()
    }

    /// The result of `EXPLAIN`.
    func explanation(of change: SQLObjectChange) async throws -> String {
        let view: MaterializedView
        let key: [String]?
        var new: Compiled?
        var keys = ViewKeys(catalog)
        if case .createMaterializedView(let statement, let ifExists) = change {
            let compiled = try await compile(statement, isReplacing: ifExists == .replace)
            (view, new) = (compiled.view, compiled)
            key = keys.key(of: view, program: compiled.program, schema: compiled.schema)
        } else {
            view = try sql.materializedView(change.view ?? "")
            for source in view.sources { _ = try sql.table(source.table) }
            key = keys.key(of: view)
        }
        let keyText = key.map {
            $0.isEmpty ? "empty (at most one row)" : $0.map(\.sqlName).joined(separator: ", ")
        }
        let program: ViewProgram = try ViewProgram(view)
        let causes = await program.growthCauses(by: sql)
        return """
            Strategy: \(program.strategy)
            Refresh: \(view.isVolatile ? "" : "after changes, at most ")every \(view.intervalMilliseconds) ms
            Key: \(keyText ?? "none")
            \(try ViewPlacer(sql: sql).explanation(of: view, new: new))
            \(program.plan.map { PlanDescription($0).text } ?? "Result: runs the whole query, and replaces all rows")
            \(causes.map { "Grows with its tables: \($0)\n" }.joined())
            """
    }

    private func planner(_ process: SQLProcessClient, versionMax: Int) async throws -> ViewPlanner {
        let run: TextQuery = { try await process.texts(of: $0) }
        let functions =
            if let known = sql.resources.functions.withLockedValue({ $0 }) { known } else {
                try await FunctionCatalog { [sql] in try await sql.process.texts(of: $0) }
            }
        sql.resources.functions.withLockedValue { $0 = functions }
        return ViewPlanner(
            functions: functions, timeZone: timeZone,
            versionMax: versionMax, run: run)
    }

    /// Throws if a query can be maintained incrementally once all nodes are upgraded.
    private func checkVersion(of views: [SQLView], types: [String], _ process: SQLProcessClient)
        async throws
    {
        guard (try? await plan(views, types: types, by: planner(process, versionMax: 2))) != nil
        else { return }
        throw FlightError(
            .failedPrecondition,
            "this materialized view can be maintained incrementally only once all nodes run this version; finish the upgrade, or recompute it each time: WITH (refresh = 'full')",
            reason: .upgradeRequired)
    }

    /// - Parameter views: the last one is the query.
    private func plan(_ views: [SQLView], types: [String], by planner: ViewPlanner) async throws
        -> ViewPlan
    {
        let construct: String
        do {
            return try await planner.plan(
                views.last?.query ?? "", types: types,
                views: views.dropLast().map { ($0.name, $0.aliases, $0.query) }
            ) { try? (standIns?.outline(of: $0) ?? sql.table($0)).name }
        } catch let error as UnsupportedConstruct {
            construct = error.construct
        } catch let error as FlightError where error.code == .invalidArgument {
            // DuckDB has accepted the whole query.
            construct =
                "an expression that can't be evaluated apart from its query (\(error.message))"
        }
        throw FlightError(
            .unimplemented,
            "a materialized view with \(construct) can't be maintained incrementally; change the query, or recompute it each time: WITH (refresh = 'full')"
        )
    }

    private func columnTypes(of query: String, by process: SQLProcessClient) async throws
        -> [String]
    {
        try await process.texts(of: "SELECT column_type FROM (DESCRIBE \(query))").compactMap {
            $0[0]
        }
    }

    /// A plan from which the key of a full refresh is derived; nil if the planner can't express the query.
    private func keyPlan(
        of query: String, _ views: [SQLView], by planner: ViewPlanner, _ process: SQLProcessClient
    ) async throws -> ViewPlan? {
        do {
            return try await plan(
                views, types: columnTypes(of: query, by: process), by: planner.forKeys)
        } catch let error as FlightError
            where ![.unavailable, .cancelled, .deadlineExceeded].contains(error.code)
        {
            return nil
        }
    }

    /// Throws if a full refresh would refuse a query too.
    private func checkFullRefresh(of query: String, by process: SQLProcessClient) async throws {
        let empty: DatabaseState = try sql.host.database.reader.state(of: [])
        do {
            try await process.readStored(query, from: .refresh(empty)) { _ in }
        } catch let error as FlightError where error.code != .unimplemented {
            // The refusal precedes the search for the query's tables, which this state lacks.
        }
    }

}
