internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleViews

/// Repeats a rollup's failed refresh with the late changes that repair it (`docs/internals/view-rollups.md`).
struct RollupRepair {
    private let refresh: ViewRefresh
    private let sql: SQLService
    private let timeZone: String?
    /// The name of the rollup's source.
    private let table: String
    private let changes: StatementSource
    private let queries: RepairSQL
    private let bucketCount: Int

    /// Nil unless a late change or an expiry could repair the failure.
    init?(of refresh: ViewRefresh, after failure: FlightError, sql: SQLService) async throws {
        let name = "marble_changes"
        let expired = sql.host.database.catalog.expiredTime(of: refresh.view, at: refresh.times.new)
        guard Self.dependsOnRows(failure), refresh.view.freeze != nil,
            let (table, rows) = refresh.changes?.first, rows.removedCount > 0 || expired != nil,
            case let program = try ViewProgram(refresh.view), let plan = program.plan,
            let queries = RepairSQL(
                plan, changes: (name, rows.schema.fields.map(\.name)),
                expiredMicroseconds: expired?.microseconds)
        else { return nil }
        let changes = StatementSource.refresh(try rows.state(named: name))
        let counts = try await sql.process.texts(
            of: queries.bucketCount, from: changes, timeZone: program.timeZone)
        guard let count = counts.joined().compactMap({ Int($0 ?? "") }).first,
            count > 0 || expired != nil
        else {
            return nil
        }
        self.refresh = refresh
        self.sql = sql
        self.table = table
        self.changes = changes
        self.queries = queries
        timeZone = program.timeZone
        bucketCount = count
    }

    /// Completes the refresh, or throws the error that remains after all repairs.
    ///
    /// - Parameter apply: applies the refresh's current changes.
    func run(_ apply: () async throws -> Void) async throws {
        func attempt(reopening reopened: [Range<Int>] = [], only selected: Range<Int>? = nil)
            async throws
        {
            let rows = try await ViewBuildWorkspace(refresh, sql: sql, timeZone: timeZone).rows(
                of: queries.retimed(reopening: reopened, only: selected), from: changes)
            try refresh.restart(with: [table: rows])
            try await apply()
        }
        do { return try await attempt() } catch let error as FlightError {
            guard Self.dependsOnRows(error), bucketCount > 0 else { throw error }
        }
        // No single row explains the failure, as with a sum that overflows. If it has been repaired, a bisection finds its buckets.
        try await attempt(reopening: [0..<bucketCount])
        var undecided = [0..<bucketCount]
        var failing = RangeSet<Int>()
        while let buckets = undecided.popLast() {
            do { try await attempt(only: buckets) } catch let error as FlightError
                where Self.dependsOnRows(error)
            {
                if buckets.count == 1 {
                    failing.insert(contentsOf: buckets)
                } else {
                    undecided.append(buckets.prefix(buckets.count / 2))
                    undecided.append(buckets.dropFirst(buckets.count / 2))
                }
            }
        }
        try await attempt(reopening: Array(failing.ranges))
        sql.host.logWarning(
            "materialized view \"\(refresh.view.name)\" applies all late changes, including deletes, to \(failing.ranges.joined().count) of its frozen buckets, because it can't compute those otherwise"
        )
    }

    private static func dependsOnRows(_ error: FlightError) -> Bool {
        error.code == .invalidArgument
    }
}
