internal import Foundation
internal import MarbleArrow
internal import MarbleDB
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews

/// Derives what a rollup on a materialized view requires of the retention of the tables behind that view.
struct RetentionRuleFinder {
    let catalog: SharedCatalog
    let process: SQLProcessClient

    /// The range of `bucketSeconds` for the buckets from a day to less than a month.
    private static let dayBuckets: Range<Double> = 25 * 3600..<30 * 25 * 3600

    /// Empty for a view without `freeze_after`, and for a rollup that reads a table.
    func rules(of view: MaterializedView, program: ViewProgram) async throws -> [RetentionRule] {
        let views: MaterializedViews = catalog.views
        guard let freeze = view.freeze, let source = views.sourceViews(of: view).first
        else { return [] }
        var shifts: TimeLineage.Shifts = [source.table: [freeze.timeColumn: .direct]]
        for upstream in views.withUpstream([source]).reversed() where upstream.freeze == nil {
            for (column, later) in shifts[upstream.table] ?? [:] {
                for (table, own) in try await self.shifts(
                    of: column, in: upstream, continuing: later)
                {
                    shifts[table, default: [:]].merge(own) { $0.merging($1) }
                }
            }
        }
        let seconds: Double = freeze.retentionSecondsMin - Self.padding(of: program)
        let tables: [String] = Set(views.baseTables(of: view).map(\.table)).sorted()
        return tables.flatMap { table -> [RetentionRule] in
            guard let own = shifts[table] else {
                return [RetentionRule(table: table, column: nil, secondsMin: seconds)]
            }
            return own.sorted { $0.key < $1.key }.map {
                RetentionRule(
                    table: table, column: $0.key, secondsMin: seconds + $0.value.secondsMax)
            }
        }
    }

    /// The 25th hour of each day of a bucket, which UTC doesn't have.
    private static func padding(of program: ViewProgram) -> Double {
        guard (program.timeZone ?? "UTC") == "UTC",
            let seconds = program.plan?.freeze?.bucketSeconds, dayBuckets.contains(seconds)
        else { return 0 }
        return seconds / 25
    }

    /// The columns of a view's sources from which it derives one of its own.
    private func shifts(
        of column: String, in view: MaterializedView, continuing paths: TimeLineage.Paths
    ) async throws
        -> TimeLineage.Shifts
    {
        let program: ViewProgram = try ViewProgram(view)
        let schema: ArrowSchema = try withStatus { () throws(DatabaseError) in
            try catalog.outline(of: view.table).schema
        }
        if let plan = program.plan, let position = schema.index(of: column) {
            let zone: String = program.timeZone ?? "UTC"
            let run: TextQuery = { [process] in try await process.texts(of: $0, timeZone: zone) }
            return await TimeLineage(plan, timeZone: zone, run: run).shifts(
                ofColumn: position, continuing: paths)
        }
        // A full refresh has no plan. The original is a column with the same name, or else any that the query names.
        let isCopied: Bool = view.sources.contains {
            ($0.original?.columns ?? $0.columns).contains(column)
        }
        let query: String = program.views.map(\.query).joined(separator: " ").lowercased()
        var found: TimeLineage.Shifts = [:]
        for source in view.sources {
            for (name, original) in zip(source.columns, source.original?.columns ?? source.columns)
            where isCopied ? original == column : query.contains(original.lowercased()) {
                found[source.table, default: [:]][name] = paths.unmeasured
            }
        }
        return found
    }
}
