internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Drops the materialized views that depend on what a statement drops with `CASCADE`. The caller has linearized.
///
/// As in PostgreSQL, that needs no role for those views. Otherwise, any reader of a table could block its removal.
struct DependentViews: Sendable {
    let objects: ObjectChangeRun

    private var host: any SQLHost { objects.sql.host }

    func drop(readingTable table: String) async throws {
        // `DROP TABLE` refuses a materialized view, so its readers must stay.
        guard host.database.catalog.views.owner(of: table) == nil else { return }
        try await drop(reading: [table])
    }

    /// The views in the schema go with it, unless they have to precede a view in another schema.
    func drop(readingSchema schema: String) async throws {
        let catalog: CatalogObjects = host.database.catalog.objects
        let names: [String] =
            catalog.materializedViews.all.flatMap { [$0.name] + $0.relations }
            + host.database.catalog.connectors.flatMap(host.database.catalog.tables(of:))
        try await drop(
            reading: Set(names).filter {
                catalog.qualifiedName(ofStored: $0).schema.sqlKey == schema.sqlKey
            })
    }

    /// - Parameter dropped: the stored names of the tables and views that the statement itself drops.
    func drop(reading dropped: Set<String>) async throws {
        let all: MaterializedViews = host.database.catalog.views
        let readers: [MaterializedView] = all.all.filter {
            !dropped.contains($0.name) && !dropped.isDisjoint(with: $0.relations)
        }

        let views: [MaterializedView] = all.withDownstream(readers)
        try Self.checkFrozenBuckets(
            of: views.filter { !dropped.contains($0.name) }, reading: dropped)
        try await ConnectorRun(objects: objects).release(
            dropped.union(views.map(\.name)), isCascading: true)
        guard !views.isEmpty else { return }
        try await remove(views)
        try await host.linearize()
    }

    /// Removes views in their order, and then the indexes that only they have needed.
    func remove(_ views: [MaterializedView]) async throws {
        for view in views { try await objects.apply(view.removal, ignoring: .objectNotFound) }
        // The next change of these tables' views tries again.
        try? await ViewTables(sql: objects.sql).reconcileIndexes(of: views.flatMap(\.sources))
    }

    /// Throws if `CASCADE` would discard the frozen buckets of a view whose creator could write all that is dropped.
    static func checkFrozenBuckets(of views: [MaterializedView], reading dropped: Set<String>)
        throws(FlightError)
    {
        for view in views {
            guard let freeze = view.freeze, !dropped.contains(where: { freeze.yields(to: $0) })
            else { continue }
            throw FlightError(
                .failedPrecondition,
                "CASCADE would drop materialized view \"\(view.name)\", whose frozen buckets can't be recomputed; drop that view first with DROP MATERIALIZED VIEW",
                reason: .objectInUse)
        }
    }
}

extension TableAccess {
    /// Whether the caller administers a materialized view, or any table or view that it reads at any depth.
    func allowsDropping(_ view: MaterializedView, in views: MaterializedViews) -> Bool {
        allows(.admin, table: view.name)
            || views.dependencies(of: view).contains { allows(.admin, table: $0) }
    }
}
