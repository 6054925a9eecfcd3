internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews

/// Creates a rollup whose first build keeps the frozen buckets of a backup (`docs/internals/view-rollups.md`).
///
/// The query is planned like that of any client, so nothing in the backup's plan is trusted.
struct RollupRestoreRun {
    let sql: SQLService
    let name: String
    let isReplacing: Bool
    let rollup: RestoreRequest.Rollup

    private var catalog: SharedCatalog { sql.host.database.catalog }

    /// - Parameter loadSessions: writes the backup's sessions to some columns of a stage.
    func perform(
        _ schema: ArrowSchema, _ load: RestoreRun.Loader,
        loadSessions: (_ stage: String, _ columns: [String]) async throws -> Void
    ) async throws {
        try sql.host.require(.watermarks, for: "restoring a rollup")
        var compiled: ViewCompiler.Compiled = try await compile()
        try checkColumns(schema.fields, fit: compiled.schema.fields)
        var metadata: ArrowMetadata = compiled.schema.metadata
        let indexesKey: String = TableOptions.Name.indexes.metadataKey
        metadata[indexesKey] = schema.metadata[indexesKey]
        compiled.schema = ArrowSchema(compiled.schema.fields, metadata: metadata)

        let sessions = compiled.program.plan.flatMap(StoredSessions.layout)
        guard (sessions == nil) == (rollup.sessionCount == nil) else {
            throw FlightError(
                .failedPrecondition,
                "the sessions of rollup \"\(name)\" would close differently than in the backup; give its source the former watermark"
            )
        }
        let view: MaterializedView = compiled.view
        var frozen = CommitTime(
            microseconds: min(
                max(rollup.frozenMicroseconds, RollupProgress.times.lowerBound),
                RollupProgress.times.upperBound))
        if !view.followsWatermarks { frozen = min(frozen, .now) }
        let cutoff: CommitTime? =
            catalog.isExpirySuspended ? nil : catalog.sourceCutoff(of: view, at: .now)
        compiled.view.restoredMicroseconds =
            max(frozen, expiredTime(of: view, before: cutoff)).microseconds
        try await MaterializedViewRun(ObjectChangeRun(sql: sql, transaction: nil)).build(
            compiled, isReplacing ? .replace : .fail
        ) {
            try await load(view.stagingTable)
            guard let sessions else { return }
            try await loadSessions(view.stageTables[sessions.stageNumber], sessions.columns)
        }
        notify(about: view, frozenAt: frozen, cutoff: cutoff)
    }

    private func compile() async throws -> ViewCompiler.Compiled {
        let qualified: QualifiedName = catalog.objects.qualifiedName(ofStored: name)
        let text: String =
            "CREATE MATERIALIZED VIEW \(qualified.schema.sqlName).\(qualified.name.sqlName) \(rollup.definition)"
        let malformed = FlightError(
            .invalidArgument, "the definition of \"\(name)\" is not that of a rollup")
        do {
            let change: StatementTree = try await sql.parser(in: nil).statement(text).change
            guard case .object(.createMaterializedView(let statement, _)) = change,
                statement.view.name.sqlKey == name.sqlKey
            else { throw malformed }
            let compiled: ViewCompiler.Compiled = try await ViewCompiler(
                sql: sql, timeZone: rollup.timeZone, standIns: nil
            )
            .compile(statement, isReplacing: isReplacing, restoredKey: rollup.key)
            guard compiled.view.freeze != nil else { throw malformed }
            try sql.host.access.require(
                isReplacing ? .admin : .writer, table: compiled.view.name, writtenAs: name,
                for: "this restore")
            return compiled
        } catch var error as FlightError where [.notFound, .invalidArgument].contains(error.code) {
            error.message =
                "the query of rollup \"\(name)\" is not valid in this cluster; restore or create its sources first: \(error.message)"
            throw error
        }
    }

    private func checkColumns(_ stored: [ArrowField], fit fields: [ArrowField]) throws {
        let fits: Bool = stored.elementsEqual(fields) {
            $0.name == $1.name
                && ($0.type == $1.type || TypeWidening.allows($0, $1, mayOverflow: true))
        }
        guard !fits else { return }
        throw FlightError(
            .failedPrecondition,
            "the query of rollup \"\(name)\" now returns (\(ArrowSchema(fields))), which can't hold the backup's rows (\(ArrowSchema(stored))); give its sources their former types, or wider ones"
        )
    }

    /// Returns the watermark that has closed the windows whose rows have all expired. They keep the results that the backup has.
    ///
    /// A rollup that follows the clock needs none, because its build retains each frozen bucket of which the source has no rows.
    private func expiredTime(of view: MaterializedView, before cutoff: CommitTime?) -> CommitTime {
        let watermarks: [String: Watermark] = catalog.watermarks
        guard let cutoff,
            let reached = view.streams.map({ watermarks[$0.table]?.time ?? .beginning }).min()
        else { return .beginning }
        return min(cutoff.rewound(by: .zero - view.watermarkDelay), reached)
    }

    private func notify(
        about view: MaterializedView, frozenAt frozen: CommitTime, cutoff: CommitTime?
    ) {
        if view.followsWatermarks != rollup.followsWatermarks {
            sql.notices?.add(
                "rollup \"\(name)\" now follows the \(view.followsWatermarks ? "watermark of its source instead of the clock" : "clock, because its source has no watermark")"
            )
        }
        let age: Duration = .seconds(min(view.freeze?.retentionSecondsMin ?? 0, 1e11))
        let open: CommitTime = max(frozen.rewound(by: age), .beginning)
        // Only the original view has seen the changes since the backup.
        sql.notices?.add(
            "rollup \"\(name)\" has the backup's rows for the buckets that were frozen at \(frozen.text), and was computed from the current rows for the others; if rows of its source were deleted or written late after the backup, it can differ from the original, and does not report them"
        )
        guard let cutoff, cutoff > open else { return }
        // A cutoff would reveal the retention of a table behind the source.
        let isShown: Bool = catalog.views.dependencies(of: view).allSatisfy {
            sql.host.access.allows(.reader, table: $0)
        }
        sql.notices?.add(
            "the buckets of rollup \"\(name)\" from \(open.text)\(isShown ? " to \(cutoff.text)" : "") may be incomplete or missing, because they were not frozen in the backup, and the retention of the source has reached them; use a later backup or point in time if there is one"
        )
    }
}
