internal import Foundation
internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews

/// Runs `CREATE`, `ALTER`, `DROP` and `REFRESH MATERIALIZED VIEW`. The caller has linearized.
struct MaterializedViewRun: Sendable {
    private let objects: ObjectChangeRun

    /// These errors aren't caused by a view.
    private static let passingCodes: [FlightStatusCode] = [
        .unavailable, .cancelled, .deadlineExceeded,
    ]

    private var sql: SQLService { objects.sql }
    private var catalog: SharedCatalog { sql.host.database.catalog }
    private var tables: ViewTables { ViewTables(sql: sql) }

    init(_ objects: ObjectChangeRun) { self.objects = objects }

    /// A view's sources are refreshed with it, if they are views too.
    func refresh(_ name: String) async throws {
        let view: MaterializedView = try sql.materializedView(name)
        let failure: String =
            "materialized view \"\(view.name)\" can't be refreshed, and keeps its rows"
        guard try await refreshChains(of: [view], failure: failure) else {
            return try await refresh(name)
        }
    }

    /// Refreshes a rollup, and then computes the frozen buckets of a range again.
    func refresh(_ name: String, in range: SQLBucketRange) async throws {
        let view = try sql.materializedView(name)
        try sql.host.access.require(
            .admin, table: view.name, writtenAs: name, for: "this statement")
        try sql.host.require(.viewPlans, for: "refreshing a range")
        let program = try ViewProgram(view)
        guard let plan = program.plan, let freeze = plan.freeze else {
            throw FlightError(
                .failedPrecondition,
                "materialized view \"\(view.name)\" has no freeze_after, so each refresh includes all rows; omit FROM and TO"
            )
        }
        guard freeze.hasRanges(in: plan) else {
            throw FlightError(
                .failedPrecondition,
                "materialized view \"\(view.name)\" doesn't return the bounds of its windows, so no range can select its rows; select window_start and window_end"
            )
        }
        let times = try await times(of: range, isZoned: freeze.isZoned(in: plan))
        try await refresh(name)
        do {
            try await sql.host.perform(
                BucketRecomputation(times: times, isForced: range.isForced), of: view)
        } catch var error as FlightError where !Self.passingCodes.contains(error.code) {
            // A replacement can also be noticed after the commit.
            guard ![.objectInUse, .objectNotFound].contains(error.reason) else { throw error }
            // A cutoff would reveal the retention of a table behind the source.
            let tables = sql.host.database.catalog.views.withUpstream([view]).flatMap(\.sources)
            if !tables.allSatisfy({ sql.host.access.allows(.reader, table: $0.table) }) {
                error.message =
                    "the cause is shown only to readers of all tables behind its source; if the source lacks old rows, start the range at a later bucket"
            }
            error.message =
                "the range of materialized view \"\(view.name)\" can't be recomputed, and keeps its rows: \(sql.host.access.shown(error: error.message, of: view))"
            throw error
        }
        // The recomputation has committed, so a failed check must not fail the statement.
        let isExpired = try? await hasExpired(times.lowerBound, in: view, program)
        if isExpired != false {
            sql.notices?.add(
                "the refresh of materialized view \"\(view.name)\" \(isExpired == nil ? "may have" : "has") skipped the oldest buckets of the range, which its retention or that of its source has reached; their late rows stay ignored"
            )
        }
    }

    /// Whether a retention has reached the bucket of a time. Cutoffs advance, so this includes all that a refresh has just skipped.
    private func hasExpired(_ time: Int64, in view: MaterializedView, _ program: ViewProgram)
        async throws -> Bool
    {
        guard let plan = program.plan else { return false }
        let now = CommitTime.now
        let expiry = BucketExpiry(
            of: try sql.table(view.name), sourceCutoff: catalog.sourceCutoff(of: view, at: now),
            at: now)
        return try await expiry.reaches(time, in: plan) {
            try await sql.process.texts(of: $0, timeZone: program.timeZone)
        }
    }

    /// In microseconds since 1970. The session's time zone applies only to a column with a zone.
    private func times(of range: SQLBucketRange, isZoned: Bool) async throws -> Range<Int64> {
        let items = [range.start, range.end].map {
            "CAST(epoch_us(TRY_CAST(\($0.sqlText) AS \(isZoned ? "TIMESTAMPTZ" : "TIMESTAMP"))) AS VARCHAR)"
        }
        let bounds = try await sql.process.texts(
            of: "SELECT \(items[0]) AS low, \(items[1]) AS high", timeZone: sql.session?.timeZone
        ).joined().compactMap { Int64($0 ?? "") }.filter { RollupProgress.times.contains($0) }
        guard bounds.count == 2, bounds[0] < bounds[1] else {
            throw FlightError(
                .invalidArgument,
                "FROM and TO require dates or timestamps of the years 1 to 9999, and FROM must precede TO, which the range excludes"
            )
        }
        return bounds[0]..<bounds[1]
    }

    /// Only a rollup's first build includes rows whose bucket is frozen, so its upstream views must have them by then.
    private func refreshUpstream(ofNew view: MaterializedView) async throws {
        let sources: [MaterializedView] = catalog.views.sourceViews(of: view)
        guard view.freeze != nil, !sources.isEmpty else { return }
        let failure: String =
            "materialized view \"\(view.name)\" can't be created until its upstream views can be refreshed, because freeze_after would ignore the old rows that they lack"
        guard try await refreshChains(of: sources, failure: failure) else {
            return try await refreshUpstream(ofNew: view)
        }
    }

    /// Refreshes some views after their upstream views. Returns false if one of them was dropped or replaced meanwhile.
    ///
    /// - Parameter failure: precedes the cause in the message of an error.
    private func refreshChains(of last: [MaterializedView], failure: String) async throws -> Bool {
        for view in last { try ViewPause.check(view, on: sql.host, failure: failure) }
        let views: [MaterializedView] = catalog.views.withUpstream(last)
        // An index may have been dropped, or the node that created the view may have failed before adding it.
        try? await tables.reconcileIndexes(of: views.flatMap(\.sources))
        if views.count > 1, last.count == 1 {
            // One round refreshes the whole chain. After an error, the loop finds the view that causes it.
            do {
                try await sql.host.refresh(last[0])
                return true
            } catch let error as FlightError where !Self.passingCodes.contains(error.code) {}
        }
        for own in views {
            do { try await sql.host.refresh(own) } catch var error as FlightError
                where !Self.passingCodes.contains(error.code)
            {
                guard catalog.views[id: own.id] != nil else { return false }
                try ViewPause.check(own, on: sql.host, failure: failure)
                error.message =
                    "\(failure): \(sql.host.access.shown(error: error.message, of: own))"
                throw error
            }
        }
        return true
    }

    func drop(_ name: String, ifExists: Bool, isCascading: Bool) async throws {
        let (all, access): (MaterializedViews, TableAccess) = (catalog.views, sql.host.access)
        var named: [MaterializedView] = all.named(name).reversed().filter {
            access.allowsDropping($0, in: all)
        }
        if named.isEmpty {
            do { named = [try sql.materializedView(name)] } catch {
                guard ifExists, error.reason == .objectNotFound else { throw error }
                return
            }
            try access.require(.admin, table: named[0].name, for: "this statement")
        }
        let views: [MaterializedView] = isCascading ? all.withDownstream(named) : named
        try DependentViews.checkFrozenBuckets(
            of: views.filter { !named.contains($0) && !access.allows(.admin, table: $0.name) },
            reading: Set(named.map(\.name)))
        try await ConnectorRun(objects: objects).release(
            Set(views.filter(\.isPublished).map(\.name)), isCascading: isCascading)
        try await DependentViews(objects: objects).remove(views)
    }

    // MARK: Altering

    func alter(_ name: String, by action: SQLAlteration.Action, ifExists: Bool) async throws {
        var view: MaterializedView
        do { view = try sql.materializedView(name) } catch {
            guard ifExists, error.reason == .objectNotFound else { throw error }
            return
        }
        try sql.host.require(.viewPlans, for: "ALTER MATERIALIZED VIEW")
        try withStatus { () throws(DatabaseError) in try catalog.views.checkUnreplaced(view) }
        let table = AlterTableRun(objects: objects, name: view.name, parameters: nil)
        guard case .options(let given) = action else {
            _ = try await table.perform(action)
            return
        }
        var replanner = try ViewReplanner(view, sql: sql)
        let old = replanner.options
        try replanner.options.apply(given)
        let new = replanner.options
        guard (new.isIncremental, new.freezeAfter) == (old.isIncremental, old.freezeAfter) else {
            try ViewPause.check(
                view, on: sql.host, failure: "materialized view \"\(view.name)\" can't be rebuilt")
            do { return try await build(replanner.compile(), .replace) } catch var error
                as FlightError where !Self.passingCodes.contains(error.code)
            {
                error.message = sql.host.access.shown(error: error.message, of: view)
                throw error
            }
        }
        if !new.ofTable.isEmpty {
            var values = new.ofTable.map { (name: $0.name, text: $0.value) }
            if let period = values.first(where: { $0.name == "retention" }),
                !values.contains(where: { $0.name == "retention_column" })
            {
                values.append(
                    ("retention_column", period.text == nil ? nil : view.freeze?.bucketColumn))
            }
            try await objects.apply(.options(table: view.name, values))
        }
        guard
            exchange(&view.intervalMilliseconds, with: new.intervalMilliseconds)
                != new.intervalMilliseconds
        else { return }
        try await objects.apply(view.amendment, ignoring: nil)
    }

    // MARK: Creating

    func create(_ statement: SQLMaterializedView, _ ifExists: SQLObjectChange.IfExists) async throws
    {
        try sql.host.require(.materializedViews, for: "a materialized view")
        if ifExists == .keep, try await exists(statement.view.name) { return }
        let compiled = try await ViewCompiler(sql: sql).compile(
            statement, isReplacing: ifExists == .replace)
        try sql.host.access.require(
            compiled.view.isReplacing ? .admin : .writer, table: compiled.view.name,
            writtenAs: statement.view.name, for: "this statement")
        try await build(compiled, ifExists)
    }

    /// Creates the tables of a compiled view, and returns once the view is published.
    ///
    /// - Parameter fill: writes the rows of a restored rollup to its staging table.
    func build(
        _ compiled: ViewCompiler.Compiled, _ ifExists: SQLObjectChange.IfExists,
        fill: () async throws -> Void = {}
    )
        async throws
    {
        var view: MaterializedView = compiled.view
        let isRestored: Bool = view.restoredMicroseconds != nil
        let old: MaterializedView? = view.isReplacing ? catalog.views.owner(of: view.name) : nil
        let readers = FollowingViews(sql: sql, relation: view.name)
        if let old, !isRestored {
            try ViewProgram(old).checkFrozenBuckets(
                of: sql.table(old.name), areKeptBy: compiled.program.plan, compiled.schema,
                timeZone: compiled.program.timeZone)
        }
        if old != nil {
            await readers.releaseUnusedColumns { compiled.schema.index(of: $0) == nil }
            try await readers.check(schema: compiled.schema)
        }
        // A replacement on the same source takes its frozen buckets from its predecessor.
        if isRestored || old?.freeze == nil
            || old?.sources.map(\.table) != view.sources.map(\.table)
        {
            try await refreshUpstream(ofNew: view)
        } else if let old, catalog.views.sourceViews(of: old).isEmpty, old.isOutdated != true {
            // Only a refresh counts the late rows that are pending. A view that fails can still be replaced.
            try? await sql.host.refresh(old)
        }
        var isProposed: Bool = false
        do {
            try await tables.create(compiled)
            try await fill()
            try await sql.host.linearize()
            let slots: Set<UInt16> = Set(
                catalog.views.all.filter { $0.name != view.name }.map(\.slot))
            view.slot = (0 ... .max).first { !slots.contains($0) } ?? 0
            isProposed = true
            try await objects.apply(view.creation, ignoring: nil)
            try await tables.reconcileIndexes(of: view.sources)
            try checkSources(of: compiled)
            // A retention may have changed before the view was in the catalog.
            try ViewCompiler(sql: sql).checkRetention(for: compiled)
            if let old, old.followsWatermarks, old.isOutdated != true,
                view.succession?.revision == nil
            {
                // Only from now on do the journals have the columns that the replacement adds.
                try await sql.host.closeWindows(dependingOn: old.name, endsJournal: true)
            }
            try await sql.host.refresh(view)
        } catch {
            if let own = catalog.views[id: view.id], own.isPaused == true, !own.isPublished {
                throw FlightError(
                    .failedPrecondition,
                    "materialized view \"\(view.name)\" was paused during its build; run ALTER MATERIALIZED VIEW … RESUME to build it in the background, or replace or drop it"
                )
            }
            let isGone: Bool = await Task { [view] in await abandon(view) }.value
            guard catalog.views[id: view.id]?.isPublished != true else {
                if catalog.progress(of: view)?.position.staleMicroseconds != nil {
                    sql.notices?.add(
                        "materialized view \"\(view.name)\" was replaced, but has its former rows until its next refresh"
                    )
                }
                return await notify(of: compiled)
            }
            guard var named = error as? FlightError else { throw error }
            if ifExists == .keep, named.code == .alreadyExists, try await exists(view.name) {
                return
            }
            named.message.replace(view.stagingTable, with: view.name)
            let isUndone: Bool = isGone || !isProposed
            // Such an error names one of the statement's steps, and its advice is for that step alone.
            if named.reason == .outcomeUnknown {
                let cause =
                    "the leader did not answer during the creation of materialized view \"\(view.name)\""
                named = FlightError(
                    .unavailable,
                    isUndone ? "\(cause), so nothing has changed; repeat the statement" : cause,
                    reason: .noLeader, cause: named)
            }
            guard !isUndone else { throw named }
            throw FlightError(
                .unavailable,
                "\(named.message). The view may still be created in the background; check the system flight materialized_views",
                reason: .outcomeUnknown, cause: named)
        }
        if let old { try? await tables.reconcileIndexes(of: old.sources) }
        if old?.isPaused == true {
            sql.notices?.add(
                "materialized view \"\(view.name)\" was replaced, and is no longer paused")
        }
        await readers.waitForRebuilds()
        await notify(of: compiled)
    }

    private func notify(of created: ViewCompiler.Compiled) async {
        if created.view.freeze != nil,
            !catalog.views.withUpstream([created.view]).allSatisfy(\.isIncremental)
        {
            sql.notices?.add(
                "materialized view \"\(created.view.name)\" depends on a full refresh, so it may not report a late row that expires between two refreshes, or arrives while rows of about the same age expire or are deleted; use incremental views if you rely on that report"
            )
        }
        for cause in await created.program.growthCauses(by: sql) {
            let message =
                "the refreshes of materialized view \"\(created.view.name)\" take longer as its tables grow, because \(cause)"
            sql.notices?.add(message)
            sql.host.logWarning(message)
        }
    }

    /// Waits for a view that another statement is creating.
    private func exists(_ name: String) async throws -> Bool {
        if catalog.views.named(name).first?.isPublished == false { try await refresh(name) }
        return (try? sql.table(name)) != nil || catalog.objects.object(.view, named: name) != nil
    }

    /// The view follows its columns once it is in the catalog, but they may have changed before.
    private func checkSources(of compiled: ViewCompiler.Compiled) throws {
        for source in compiled.view.sources {
            let schemas: [ArrowSchema?] = [
                compiled.sources.first { $0.name == source.table }?.schema,
                try? catalog.outline(of: source.table).schema,
            ]
            let fields: [[ArrowField]?] = schemas.map {
                $0?.fields.filter { source.columns.contains($0.name) }
            }
            guard fields[0] == fields[1] else { throw StatementScope.altered(source.table) }
        }
    }

    /// Removes what a failed creation has left, and returns whether the view is known to be gone. Unused staging tables also expire.
    private func abandon(_ view: MaterializedView) async -> Bool {
        guard (try? await sql.host.linearize()) != nil else { return false }
        // A definition that is still on its way is refused once its tables are gone.
        if catalog.views[id: view.id]?.isPublished == false {
            _ = try? await sql.host.apply(.object(view.abandonment))
        }
        guard (try? await tables.reconcileIndexes(of: view.sources)) != nil,
            catalog.views[id: view.id] == nil
        else { return false }
        await tables.discard(view)
        return true
    }
}
