internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// The materialized views that follow a statement's change of a table or view. The statement needs no role for them.
///
/// They would follow without these steps, but one that can't would then fail instead of preventing the change.
struct FollowingViews {
    let sql: SQLService
    /// The stored name of what changes.
    let relation: String

    private var catalog: SharedCatalog { sql.host.database.catalog }

    /// At any depth, each after its sources. Empty while the replicas refuse such changes.
    private var views: [MaterializedView] {
        let all = catalog.views
        guard sql.host.database.membersHave(.viewPlans) else { return [] }
        return all.withDownstream(all.all.filter { $0.relations.contains(relation) }).reversed()
            .filter(\.isPublished)
    }

    /// Lets the full refreshes that claim a changing column claim only those that they use. Release 0.4.0 can't refresh them then.
    func releaseUnusedColumns(where mayChange: (String) -> Bool = { _ in true }) async {
        for view in views
        where !view.isIncremental
            && view.sources.contains(where: {
                $0.table == relation && $0.columns.contains(where: mayChange)
            })
            && (try? ViewProgram(view))?.queries == nil
        {
            // After a failure, the view prevents the change.
            try? await ViewReplanner(view, sql: sql).replan()
        }
    }

    /// Throws unless all views remain valid if the table gets some columns, or the ordinary view a definition.
    func check(schema: ArrowSchema? = nil, definition: SQLView? = nil) async throws {
        var schemas: [String: ArrowSchema] = [:]
        schemas[relation] = schema
        for view in views {
            let inlines = definition != nil && view.views.contains(relation)
            let changed = view.sources.filter { source in
                guard let new = schemas[source.table],
                    let old = try? catalog.outline(of: source.table)
                else { return false }
                return !source.hasSameTypes(in: old.schema, and: new)
            }
            guard inlines || !changed.isEmpty else { continue }
            do {
                for source in changed {
                    for column in source.columns
                    where schemas[source.table]?.index(of: column) == nil {
                        throw FlightError(.failedPrecondition, "it uses the column \"\(column)\"")
                    }
                }
                try await LiteralCheck(view: view, sql: sql).run(
                    schemas: schemas, definition: inlines ? definition : nil)
                var replanner = try ViewReplanner(view, sql: sql)
                (replanner.schemas, replanner.pending) = (schemas, inlines ? definition : nil)
                let columns = try await replanner.trial().draft.schema
                try await replanner.checkFrozenRows(fit: columns)
                schemas[view.table] = columns
            } catch let error as FlightError
                where [.invalidArgument, .failedPrecondition, .unimplemented, .notFound].contains(
                    error.code)
            {
                guard catalog.views[id: view.id] == view else {
                    return try await check(schema: schema, definition: definition)
                }
                throw FlightError(
                    .failedPrecondition,
                    "\"\(relation)\" can't be changed in this way, because materialized view \"\(view.name)\" depends on it; replace or drop that view first (\(sql.host.access.shown(error: error.message, of: view)))",
                    reason: .objectInUse)
            }
        }
    }

    /// Waits for the views that the change has left to be rebuilt. The change has committed, so a failure is only a notice.
    func waitForRebuilds() async {
        guard !views.isEmpty, (try? await sql.host.linearize()) != nil else { return }
        var rebuilt: Set<String> = catalog.views.owner(of: relation) == nil ? [] : [relation]
        for name in views.map(\.name) {
            guard let view = catalog.views.owner(of: name),
                let position = catalog.progress(of: view)?.position,
                position.staleMicroseconds != nil
                    || view.sources.contains(where: { rebuilt.contains($0.table) })
            else { continue }
            rebuilt.insert(name)
            do {
                try await ViewTables(sql: sql).reconcileIndexes(of: view.sources)
                try await sql.host.refresh(view)
            } catch {
                guard sql.host.access.allows(.reader, table: name) else { continue }
                sql.notices?.add(
                    "materialized view \"\(name)\" has not been rebuilt yet, and keeps its rows; see its state in marble.materialized_views"
                )
            }
        }
    }
}
