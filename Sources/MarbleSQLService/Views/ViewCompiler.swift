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
    struct Compiled {
        var view: MaterializedView
        var program: ViewProgram
        var schema: ArrowSchema
        /// As they were before the planning.
        var sources: [DatabaseState.TableOutline]
        /// Those of a rollup that reads a materialized view.
        var retentionRules: [RetentionRule]
    }

    let sql: SQLService

    private static let intervals: ClosedRange<Duration> =
        .milliseconds(20) ... .seconds(30 * 86_400)

    private var catalog: SharedCatalog { sql.host.database.catalog }

    func compile(_ statement: SQLMaterializedView, isReplacing: Bool) async throws -> Compiled {
        let name: String =
            catalog.views.named(statement.view.name).first?.name ?? statement.view.name
        var view: MaterializedView = MaterializedView(
            id: RandomID.make(), name: name, stagingTable: StagingTable.name(RandomID.make()))
        view.isReplacing = isReplacing
        let freezeAfter: Duration? = try readOptions(of: statement, into: &view)
        var names: StatementNames = try sql.resolver.names(ofNew: statement.view)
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
        // A named type may be dropped or replaced later.
        names.views = names.views.map(sql.namedTypes.expanded(in:))
        let bound: SQLProcessClient = try sql.bound(to: names).process
        var program: ViewProgram = ViewProgram(views: names.views, timeZone: sql.session?.timeZone)
        (view.query, view.views) = (statement.view.query, names.views.dropLast().map(\.name))
        names.views = []
        let (process, isUpgraded) = (
            try sql.bound(to: names).process, sql.host.database.membersHave(.viewPlans)
        )
        let planner = try await planner(process, versionMax: isUpgraded ? 2 : 1)
        if view.isIncremental {
            let types: [String] = try await columnTypes(of: all, by: bound)
            let views = exchange(&program.views, with: [])
            var plan: ViewPlan
            do {
                plan = try await self.plan(views, types: types, by: planner)
            } catch let error as FlightError where error.code == .unimplemented {
                if !isUpgraded { try await checkVersion(of: views, types: types, process) }
                // That error recommends a full refresh.
                try await checkFullRefresh(of: "\(all) LIMIT 0", by: bound)
                throw error
            }
            if let freezeAfter {
                try await freeze(&plan, of: &view, after: freezeAfter, by: planner)
            }
            if isUpgraded {
                view.freeze?.bucketColumn = plan.freeze.map {
                    schema.fields[$0.outputPosition].name
                }
                plan = PlanIndexer.indexed(plan, sources: plan.sourceTraits(in: catalog))
                if !statement.isPartitioned { plan.storeLastStageInView() }
            }
            view.isVolatile = plan.readsClock
            view.stageTables = StageSQL.all(of: plan).map { _ in StagingTable.name(RandomID.make())
            }
            program.plan = plan
        } else {
            view.isVolatile = try await planner.isVolatile(program.views.map(\.query))
        }
        let used: [String: [String]] =
            program.plan?.sources
            ?? Dictionary(sources.map { ($0.name, $0.schema.fields.map(\.name)) }) { first, _ in
                first
            }
        view.sources = used.sorted { $0.key < $1.key }.map {
            MaterializedView.Source(table: $0, columns: $1)
        }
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
        if view.freeze != nil {
            // `EXPLAIN` shows the key, and needs no role for the view's name.
            let inherits = isReplacing && sql.host.access.allows(.reader, table: name)
            program.frozenKey = inherits ? keys.frozenKey(ofNew: view) : []
            if let old = catalog.views.owner(of: name),
                let freeze = try? ViewProgram(old).plan?.freeze
            {
                // An ordinary view in the query may have been replaced.
                let isSame = old.query == view.query && view.views.isEmpty
                program.plan?.freeze?.inheritedMicroseconds =
                    isSame ? freeze.inheritedMicroseconds : CommitTime.now.microseconds
            }
        }
        if !view.isIncremental,
            let plan = try await keyPlan(of: all, program.views, by: planner, bound)
        {
            let sourceKeys = keys.sourceKeys(of: view)
            program.key = KeyDerivation.key(of: plan, sourceKeys: sourceKeys)
            if program.key != nil { program.sourceKeys = sourceKeys }
        }
        view.plan = String(buffer: try ByteBuffer(json: program))
        let rules: [RetentionRule] = try await RetentionRuleFinder(
            catalog: catalog, process: sql.bound(to: names).process
        ).rules(of: view, program: program)
        if sql.host.database.membersHave(.rollupRules), let plan = program.plan {
            record(rules, in: &view, isAdditive: plan.isAdditive)
        }
        let compiled: Compiled = Compiled(
            view: view, program: program,
            schema: try addingRetention(of: statement, view, to: schema), sources: sources,
            retentionRules: rules)
        try checkRetention(for: compiled)
        return compiled
    }

    /// Adds the retention of a rollup's buckets to its table's metadata. By default, a replacement keeps that of its predecessor.
    private func addingRetention(
        of statement: SQLMaterializedView, _ view: MaterializedView, to schema: ArrowSchema
    ) throws -> ArrowSchema {
        let given = statement.tableOptions.applied(to: schema).metadata
        let (periodKey, columnKey) = (
            TableOptions.Name.retention.metadataKey, TableOptions.Name.retentionColumn.metadataKey
        )
        let inherits =
            view.isReplacing && view.freeze != nil && catalog.views.owner(of: view.name) != nil
        let inherited = inherits ? (try? sql.table(view.name))?.options.texts[.retention] : nil
        guard let text = given[periodKey] ?? inherited else { return schema }
        guard let period = OptionQuantity.duration(text) else {
            throw FlightError(
                .invalidArgument,
                "the option retention is \(String(text.prefix(64)).sqlText); specify an interval such as '30 days'"
            )
        }
        if view.freeze != nil {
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
        _ rules: [RetentionRule], in view: inout MaterializedView, isAdditive: Bool
    ) {
        guard var freeze = view.freeze else { return }
        let readOnly: [String] = Set(catalog.views.dependencies(of: view)).filter {
            !sql.host.access.allows(.writer, table: $0)
        }.sorted()
        if !rules.isEmpty { freeze.retentionRules = rules }
        if !readOnly.isEmpty {
            freeze.readOnlyRelations = readOnly
            freeze.isAdditive = isAdditive
        }
        view.freeze = freeze
    }

    /// The result of `EXPLAIN`.
    func explanation(of change: SQLObjectChange) async throws -> String {
        let view: MaterializedView
        let key: [String]?
        var keys = ViewKeys(catalog)
        if case .createMaterializedView(let statement, let ifExists) = change {
            let compiled = try await compile(statement, isReplacing: ifExists == .replace)
            view = compiled.view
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
            \(program.plan.map { PlanDescription($0).text } ?? "Result: runs the whole query, and replaces all rows")
            \(causes.map { "Grows with its tables: \($0)\n" }.joined())
            """
    }

    /// Returns `freeze_after`.
    private func readOptions(of statement: SQLMaterializedView, into view: inout MaterializedView)
        throws -> Duration?
    {
        func refusal(_ name: String, _ expected: String) -> FlightError {
            FlightError(
                .invalidArgument,
                "the option \(name) is \(String((statement[option: name] ?? "").prefix(64)).sqlText); specify \(expected)"
            )
        }
        let mode: String = statement[option: "refresh"]?.lowercased() ?? "incremental"
        guard mode == "incremental" || mode == "full" else {
            throw refusal("refresh", "'incremental' or 'full'")
        }
        view.isIncremental = mode == "incremental"
        if let text = statement[option: "refresh_interval"] {
            guard let interval = OptionQuantity.duration(text), Self.intervals.contains(interval)
            else {
                throw refusal("refresh_interval", "an interval from '20 milliseconds' to '30 days'")
            }
            view.intervalMilliseconds = UInt32((interval / .milliseconds(1)).rounded())
        }
        guard let text = statement[option: "freeze_after"] else { return nil }
        guard view.isIncremental else {
            throw refusal("refresh", "'incremental', which freeze_after requires")
        }
        guard let age = OptionQuantity.duration(text) else {
            throw refusal("freeze_after", "an interval such as '7 days'")
        }
        return age
    }

    private func planner(_ process: SQLProcessClient, versionMax: Int) async throws -> ViewPlanner {
        let run: TextQuery = { try await process.texts(of: $0) }
        let functions =
            if let known = sql.resources.functions.withLockedValue({ $0 }) { known } else {
                try await FunctionCatalog(run)
            }
        sql.resources.functions.withLockedValue { $0 = functions }
        return ViewPlanner(
            functions: functions, timeZone: sql.session?.timeZone,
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
            ) { try? sql.table($0).name }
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

    private func freeze(
        _ plan: inout ViewPlan, of view: inout MaterializedView, after age: Duration,
        by planner: ViewPlanner
    ) async throws {
        // The quotient of two durations is inexact.
        let microseconds: Double = (age / .milliseconds(1)).rounded() * 1000
        guard
            let frozen = try await planner.freezing(
                plan, afterMicroseconds: Int64(microseconds)), let freeze = frozen.freeze
        else {
            throw FlightError(
                .invalidArgument,
                "freeze_after requires a query of one table that groups by time_bucket(), date_trunc() or the date of a column, and returns that bucket; join other tables in a second view"
            )
        }
        plan = frozen
        view.freeze = MaterializedView.Freeze(
            timeColumn: freeze.timeColumn,
            retentionSecondsMin: (microseconds + (freeze.bucketSeconds * 1e6).rounded()) / 1e6)
    }
}
