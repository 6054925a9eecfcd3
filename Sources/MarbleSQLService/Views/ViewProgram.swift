internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews
internal import NIOCore

extension ViewProgram {
    var strategy: String { plan.map { "incremental: \(PlanDescription($0).strategy)" } ?? "full" }

    /// See `PlanDescription.growthCauses`. A full refresh has none, because its creator has asked for it.
    var growthCauses: [String] { plan.map { PlanDescription($0).growthCauses } ?? [] }

    /// The column lists by which refreshes look up the rows of a table.
    func lookups(in table: PlanAccess.Table) -> [[String]] {
        let reads: [PlanAccess.Read] = plan.map { PlanAccess($0).reads } ?? []
        return reads.filter { $0.table == table && $0.needsIndex }.map(\.columns)
    }

    init(_ view: MaterializedView) throws(FlightError) {
        self = try ByteBuffer(string: view.plan).decoded(Self.self)
    }
}
