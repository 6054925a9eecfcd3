package import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews
internal import NIOCore

/// What `MaterializedView.plan` stores, as JSON (`docs/formats/views.md`).
struct ViewProgram: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case plan = "plan"
        case views = "views"
        case timeZone = "timeZone"
    }

    /// Nil for a full refresh.
    var plan: ViewPlan?
    /// For a full refresh: the views that the query reads, and then the query, with stored names.
    var views: [SQLView] = []
    /// That of the session which created the view; nil for UTC.
    var timeZone: String?

    var strategy: String { plan.map { "incremental: \(PlanAccess($0).strategy)" } ?? "full" }

    /// The column lists by which refreshes look up the rows of a table.
    func lookups(in table: PlanAccess.Table) -> [[String]] {
        let reads: [PlanAccess.Read] = plan.map { PlanAccess($0).reads } ?? []
        return reads.filter { $0.table == table && $0.range == nil }.map(\.columns)
    }
}

extension ViewProgram {
    init(_ view: MaterializedView) throws(FlightError) {
        self = try ByteBuffer(string: view.plan).decoded(Self.self)
    }
}

extension MaterializedView {
    /// How the view is maintained, in a few words.
    package var strategy: String { (try? ViewProgram(self))?.strategy ?? "unknown" }
}
