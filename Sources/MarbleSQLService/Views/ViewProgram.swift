internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews
internal import NIOCore

extension ViewPlan {
    /// By table.
    func sourceTraits(in catalog: SharedCatalog) -> [String: SourceTraits] {
        var (traits, keys): ([String: SourceTraits], ViewKeys) = ([:], ViewKeys(catalog))
        for table in sources.keys.compactMap({ try? catalog.outline(of: $0) }) {
            let hasRetention = table.options.retention != nil
            traits[table.name] =
                catalog.views.owner(of: table.name).map {
                    SourceTraits(viewKey: keys.key(of: $0), hasRetention: hasRetention)
                }
                ?? SourceTraits(primaryKey: table.primaryKey, hasRetention: hasRetention)
        }
        return traits
    }
}

extension ViewProgram {
    var strategy: String { plan.map { "incremental: \(PlanDescription($0).strategy)" } ?? "full" }

    /// See `PlanGrowth`. A full refresh has none, because its creator has asked for it.
    func growthCauses(by sql: SQLService) async -> [String] {
        guard let plan else { return [] }
        let growth = PlanGrowth(plan, sources: plan.sourceTraits(in: sql.host.database.catalog)) {
            try await sql.process.texts(of: $0, timeZone: timeZone)
        }
        return await growth.causes()
    }

    /// The column lists by which refreshes look up the rows of a table.
    func lookups(in table: PlanAccess.Table) -> [[String]] {
        let reads: [PlanAccess.Read] = plan.map { PlanAccess($0).reads } ?? []
        return reads.filter { $0.table == table && $0.needsIndex }.map(\.columns)
    }

    init(_ view: MaterializedView) throws(FlightError) {
        self = try ByteBuffer(string: view.plan).decoded(Self.self)
    }
}
