/// Derives the change of an ordered stage from the change of its input. It reads only the stage, around the changed rows.
///
/// Margins count stored rows, which may be removed. Such a row is a change with its own margins, so enough others are found.
struct OrderedRun {
    private typealias Part = ScratchUnion.Part

    let ordered: OrderedSQL
    let sql: OperatorSQL
    let workspace: any Workspace

    func change(for input: ScratchTable) async throws -> ScratchTable {
        let (stage, reach, union) = (
            ordered.stage, ordered.reach, ScratchUnion(sql: sql, workspace: workspace)
        )
        let old = try await rows(
            reach.affects, around: input.sql, isOpenEnded: !reach.carries.isEmpty)
        let parts = [Part(table: old, isNegated: true), Part(table: input)]
        var current = parts.map { $0.sql(as: stage.passedColumns) }.unionAll
        var context: ScratchTable?
        if !reach.reads.isEmpty {
            let all = try await rows(reach.reads, around: current, isOpenEnded: false)
            context =
                old.rowCount == 0
                ? all
                : try await union.of(
                    [Part(table: all), parts[0]], as: stage.columns, cancels: true)
        }
        if input.removedCount > 0 {
            current = try await union.remainder(of: parts, as: stage.passedColumns).sql
        }
        let new = try await workspace.store(ordered.computing(from: current, context: context))
        guard old.rowCount > 0 else { return new }
        return try await union.of(
            [Part(table: old), Part(table: new)], as: stage.columns, cancels: true)
    }

    private func rows(_ extent: Reach.Extent, around rows: String, isOpenEnded: Bool) async throws
        -> ScratchTable
    {
        try await self.rows(
            in: ordered.ranges(extent, around: rows, isOpenEnded: isOpenEnded),
            before: extent.before, after: extent.after)
    }

    /// The stored rows in and around the ranges of a query, as removed rows.
    func rows(in ranges: String, before: Int = 0, after: Int = 0) async throws -> ScratchTable {
        try await workspace.rows(
            inRanges: workspace.store(ranges), of: sql.table(of: ordered.stage.node),
            before: before, after: after)
    }
}
