internal import MarbleArrow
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

    /// Throws if a view's replacement would lose frozen buckets.
    func checkFrozenBuckets(
        of table: DatabaseState.TableOutline, areKeptBy other: ViewPlan?, _ schema: ArrowSchema,
        timeZone: String?
    ) throws(FlightError) {
        guard let earlier = plan?.freeze else { return }
        let fields = table.schema.fields
        guard let freeze = other?.freeze, freeze.keepsFrozenBuckets(of: earlier),
            self.timeZone == timeZone,
            !freeze.hasOutput
                || schema.fields[freeze.outputPosition].name == fields[earlier.outputPosition].name,
            fields.allSatisfy({ field in
                schema.fields.contains {
                    $0.name == field.name
                        && ($0.type == field.type
                            || TypeWidening.allows(field, $0, mayOverflow: true))
                }
            })
        else {
            throw FlightError(
                .failedPrecondition,
                "materialized view \"\(table.name)\" has frozen buckets, so its replacement must keep or shorten freeze_after, and keep the bucket, the time zone and all columns; to discard them, drop the view first"
            )
        }
    }

    /// The column lists by which refreshes look up the rows of a table.
    func lookups(in table: PlanAccess.Table) -> [[String]] {
        let reads: [PlanAccess.Read] = plan.map { PlanAccess($0).reads } ?? []
        return reads.filter { $0.table == table && $0.needsIndex }.map(\.columns)
    }

    /// Its plan has the current names of the sources.
    init(_ view: MaterializedView) throws(FlightError) {
        self = SourceNames(toCurrent: view.sources).applied(
            to: try ByteBuffer(string: view.plan).decoded(Self.self))
    }
}

extension MaterializedView {
    /// Identifies its program with the current names of the sources, for caches.
    var programID: String { revision.map { "\(id) \($0)" } ?? id }
}
