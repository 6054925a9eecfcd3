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

    /// Each attempt to leave some buckets frozen costs a whole refresh.
    private static let attemptCountMax: Int = 48

    /// Nil unless a late change could repair the failure.
    init?(of refresh: ViewRefresh, after failure: FlightError, sql: SQLService) async throws {
        let name = "marble_changes"
        guard Self.dependsOnRows(failure), refresh.view.freeze != nil,
            let (table, rows) = refresh.changes?.first, rows.removedCount > 0,
            case let program = try ViewProgram(refresh.view), let plan = program.plan,
            let queries = RepairSQL(plan, changes: (name, rows.schema.fields.map(\.name)))
        else { return nil }
        let changes = StatementSource.refresh(try rows.state(named: name))
        let counts = try await sql.process.texts(
            of: queries.bucketCount, from: changes, timeZone: program.timeZone)
        guard let count = counts.joined().compactMap({ Int($0 ?? "") }).first, count > 0 else {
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
        func attempt(reopening buckets: [Range<Int>]) async throws {
            let rows = try await ViewBuildWorkspace(refresh, sql: sql, timeZone: timeZone).rows(
                of: queries.retimed(reopening: buckets), from: changes)
            try refresh.restart(with: [table: rows])
            try await apply()
        }
        func succeeds(reopening buckets: [Range<Int>]) async throws -> Bool {
            do { try await attempt(reopening: buckets) } catch let error as FlightError
                where Self.dependsOnRows(error)
            {
                return false
            }
            return true
        }
        if try await succeeds(reopening: []) { return }
        // No single row explains the failure, as with a sum that overflows. A bisection finds the buckets that have it.
        try await attempt(reopening: [0..<bucketCount])
        guard bucketCount > 1 else { return }
        var undecided = Self.halves(of: 0..<bucketCount)
        var failing: [Range<Int>] = []
        for _ in 0..<Self.attemptCountMax where !undecided.isEmpty {
            let buckets = undecided.removeFirst()
            if try await succeeds(reopening: failing + undecided) { continue }
            if buckets.count == 1 {
                failing.append(buckets)
            } else {
                undecided += Self.halves(of: buckets)
            }
        }
        try await attempt(reopening: failing + undecided)
    }

    private static func dependsOnRows(_ error: FlightError) -> Bool {
        error.code == .invalidArgument
    }

    private static func halves(of buckets: Range<Int>) -> [Range<Int>] {
        [buckets.prefix(buckets.count / 2), buckets.dropFirst(buckets.count / 2)]
    }
}
