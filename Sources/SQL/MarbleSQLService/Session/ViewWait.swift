internal import MarbleDB
internal import MarbleFlight

/// Has the materialized views of a statement catch up with all acknowledged writes, in a session with `wait_for_views`.
///
/// It acts like a `REFRESH` by the caller, which includes upstream views and their groups, but only if a view lacks a write.
struct ViewWait: Sendable {
    private let sql: SQLService

    private var catalog: SharedCatalog { sql.host.database.catalog }

    /// Nil unless the session has the setting.
    init?(_ sql: SQLService) {
        guard sql.session?.waitsForViews == true else { return nil }
        self.sql = sql
    }

    /// Waits for the views of a query or a change of rows.
    func wait(for statement: ParsedStatement, _ ticket: SQLTicket) async throws {
        try await wait(in: ticket.transaction.map(sql.transaction)) { scope in
            let current = try sql.parser(in: ticket.transaction).current(
                statement, ticket, in: scope)
            return current.readsRows ? current.names.tables : []
        }
    }

    /// Linearizes, and waits for the views among some tables. A transaction does so only once, and then takes its snapshot.
    ///
    /// - Parameter tables: returns the stored names that a statement reads in a scope, or else in the current catalog.
    func wait(in transaction: SQLTransaction?, for tables: (StatementScope?) throws -> [String])
        async throws
    {
        if transaction?.hasSnapshot != true {
            try await sql.host.linearizeInterruptibly()
            let index = sql.host.database.lastApplied
            let named = try Set(tables(nil).compactMap { try? sql.table($0).name })
            for table in named.sorted() { try await refresh(table, to: index) }
            guard let transaction else { return }
            let others = try await refreshAll(except: named, to: index)
            _ = try await transaction.copy(from: sql.host, awaitedViews: named.union(others))
        }
        guard let transaction else { return }
        try await check(tables(StatementScope(sql.host, in: transaction)), in: transaction)
    }

    /// Does nothing for a table that isn't a view's.
    private func refresh(_ table: String, to index: UInt64) async throws {
        guard let view = catalog.views.owner(of: table) else { return }
        let chain = catalog.views.withUpstream([view])
        if chain.dropLast().contains(where: { lacksWrites($0, upTo: index) }) {
            // One round refreshes the whole chain. After an error, the loop finds the view that causes it.
            do { return try await sql.host.refresh(view) } catch let error as FlightError
                where Self.isOfView(error)
            {}
        }
        for own in chain where lacksWrites(own, upTo: index) {
            do { try await sql.host.refresh(own) } catch var error as FlightError
                where Self.isOfView(error)
            {
                guard catalog.views[id: own.id] != nil else {
                    // The view was dropped or replaced meanwhile.
                    return try await refresh(table, to: index)
                }
                try ViewPause.check(
                    own, on: sql.host,
                    failure:
                        "materialized view \"\(view.name)\" lacks writes, and can't be read until you RESET wait_for_views"
                )
                let cause = catalog.views.withUpstream([own]).reduce(error.message) {
                    sql.host.access.shown(error: $0, of: $1)
                }
                error.message =
                    "materialized view \"\(view.name)\" can't be refreshed; repair it, or RESET wait_for_views to read its outdated rows: \(cause)"
                throw error
            }
        }
    }

    /// Refreshes the views that a transaction's later statements may read, and returns those that have caught up.
    ///
    /// The transaction may never read them, so it skips those that aren't cheap, and doesn't fail because of one.
    private func refreshAll(except named: Set<String>, to index: UInt64) async throws -> [String] {
        let views = catalog.views
        var awaited: [String] = []
        // Readers come first, because their rounds include their sources.
        for view in views.withUpstream(views.all).reversed()
        where view.isPublished && !named.contains(view.name) {
            guard sql.host.access.allows(.reader, table: view.name) else { continue }
            do {
                if views.withUpstream([view]).contains(where: { lacksWrites($0, upTo: index) }) {
                    guard isCheap(view) else { continue }
                    try await sql.host.refresh(view)
                }
                awaited.append(view.name)
            } catch let error as FlightError where Self.isOfView(error) {}
        }
        return awaited
    }

    /// Whether a view's refresh needs no failed or paused view, and evaluates only incremental ones.
    private func isCheap(_ view: MaterializedView) -> Bool {
        catalog.views.withUpstream([view]).allSatisfy {
            $0.isPaused != true && catalog.progress(of: $0)?.report?.error == nil
        } && sql.host.views(refreshedWith: view).allSatisfy(\.isIncremental)
    }

    /// Throws if a view in a transaction's snapshot may lack writes that preceded the transaction.
    private func check(_ tables: [String], in transaction: SQLTransaction) throws(FlightError) {
        guard let snapshot = transaction.snapshot else { return }
        let views = snapshot.objects.materializedViews
        for name in tables.compactMap({ try? snapshot.outline(of: $0).name }) {
            guard let view = views.owner(of: name), !transaction.awaitedViews.contains(name),
                sql.host.access.allows(.reader, table: name)
            else { continue }
            // The snapshot may precede the setting.
            let wasCurrent = views.withUpstream([view]).allSatisfy {
                !lacksWrites($0, upTo: snapshot.index)
                    && catalog.progress(of: $0)?.positionEntry ?? .max <= snapshot.index
            }
            guard wasCurrent else {
                throw FlightError(
                    .failedPrecondition,
                    "materialized view \"\(name)\" may lack earlier writes in the transaction's snapshot, which wait_for_views can't renew; end the transaction, and read the view in the first statement of the next one"
                )
            }
        }
    }

    /// Whether a view may lack writes up to an index, given that its upstream views have them.
    private func lacksWrites(_ view: MaterializedView, upTo index: UInt64) -> Bool {
        guard let position = catalog.progress(of: view)?.position else { return true }
        if position.staleMicroseconds != nil { return true }
        if position.index >= index, catalog.views.sourceViews(of: view).isEmpty { return false }
        return view.isVolatile && !view.readsClock
            ? catalog.hasSourceChanges(for: view, at: position)
            : catalog.backlogTime(of: view, at: position) != nil
    }

    private static func isOfView(_ error: FlightError) -> Bool {
        ![.unavailable, .cancelled, .deadlineExceeded].contains(error.code)
    }
}
