package import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews
internal import NIOCore

extension ViewProgram {
    var strategy: String { plan.map { "incremental: \(PlanDescription($0).strategy)" } ?? "full" }

    /// The column lists by which refreshes look up the rows of a table.
    func lookups(in table: PlanAccess.Table) -> [[String]] {
        let reads: [PlanAccess.Read] = plan.map { PlanAccess($0).reads } ?? []
        return reads.filter { $0.table == table && $0.needsIndex }.map(\.columns)
    }

    init(_ view: MaterializedView) throws(FlightError) {
        self = try ByteBuffer(string: view.plan).decoded(Self.self)
    }
}

extension MaterializedView {
    /// How the view is maintained, in a few words.
    package var strategy: String { (try? ViewProgram(self))?.strategy ?? "unknown" }
}
