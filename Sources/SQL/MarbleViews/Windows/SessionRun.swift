/// Derives the change of a stage of sessions. New rows merge into the stored sessions; a removal recomputes only its own session.
struct SessionRun {
    private typealias Part = ScratchUnion.Part

    let sessions: SessionSQL
    let sql: OperatorSQL
    let workspace: any Workspace

    func change(for input: String, hasRemovals: Bool) async throws -> ScratchTable {
        let (stage, union) = (sessions.stage, ScratchUnion(sql: sql, workspace: workspace))
        let cells = try await workspace.store(sessions.cells(of: input, hasRemovals: hasRemovals))
        guard cells.rowCount > 0 else { return cells }
        let old = try await workspace.rows(
            inRanges: workspace.store(sessions.ranges(of: cells.sql)),
            of: sql.table(of: stage.node), before: 1, after: 0)
        let merged = try await workspace.store(sessions.merging(cells, with: old))
        var parts = [Part(table: old), Part(table: merged, only: 1)]
        if merged.rowCount > merged.insertedCount {
            let extents = try await union.of(
                [Part(table: merged, only: 0)], as: stage.columns, cancels: false)
            let rows = try await RowFinder(sql: sql, workspace: workspace).rows(
                sessions.session.lookup(inputOf: stage.node, in: sql.plan), keys: extents)
            parts.append(
                Part(
                    table: try await workspace.store(
                        sessions.computing(from: sessions.rows(rows, within: extents.name)))))
        }
        return try await union.of(parts, as: stage.columns, cancels: old.rowCount > 0)
    }
}
