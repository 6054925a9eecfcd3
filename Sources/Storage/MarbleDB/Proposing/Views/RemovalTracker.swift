import MarbleRaft

/// The changes of a base table in one refresh, some of which remove rows, and a rollup that they reach through the refreshed view.
package struct TableRemovals: Sendable {
    package let table: String
    /// See `SourceChanges.rows`.
    package let changes: WeightedRows
    /// The commit time of the last removal.
    package let last: CommitTime
    package let rollup: MaterializedView
    /// The rollup judges none of the changes as of an earlier time.
    package let earliest: CommitTime
}

/// Computes the `RemovalRecord` of one refresh (`docs/internals/view-rollups.md`).
package struct RemovalTracker: Sendable {
    private let view: MaterializedView
    private let position: ViewProgress.Position
    private let database: Database
    private let catalog: Catalog
    private let published: MaterializedView
    private let rollups: [(view: MaterializedView, position: ViewProgress.Position)]

    /// Nil unless a rollup is downstream of the view, or of the one that it replaces. Call it after taking the refresh's snapshot.
    package init?(
        _ view: MaterializedView, after position: ViewProgress.Position, in database: Database
    ) {
        let catalog: Catalog = database.catalog.current
        guard let published = catalog.views.owner(of: view.name) else { return nil }
        rollups = catalog.views.withDownstream(catalog.views.readers(of: published.table))
            .compactMap {
                guard $0.freeze != nil, let own = ViewProgress(of: $0, in: catalog.positions),
                    $0.isPublished || own.position.index > 0
                else { return nil }
                return ($0, own.position)
            }
        guard !rollups.isEmpty else { return nil }
        (self.view, self.position, self.database) = (view, position, database)
        (self.catalog, self.published) = (catalog, published)
    }

    /// The record for the view's next position. It may block.
    ///
    /// - Parameters:
    ///   - origin: that of the refresh.
    ///   - now: a time after the refresh's snapshot.
    ///   - journaled: for each source whose changes are all known, the commit time of the last one that removes a row.
    ///   - changes: by source; nil for a build.
    ///   - outputs: by name, those of the sources that the round has refreshed.
    package func record(
        origin: CommitTime, now: CommitTime, journaled: [String: CommitTime?],
        changes: [String: WeightedRows]?, outputs: [String: ViewOutput],
        by evaluator: any ViewEvaluator
    ) async throws -> RemovalRecord {
        // The passing of time can remove rows too.
        var parts: [RemovalRecord] = [.unconfined(view.isVolatile ? now : position.removals.last)]
        for table in view.sources.map(\.table) {
            if hasHarmfulExpiry(table) {
                parts.append(.unconfined(database.removalTimes(of: table)?.expiry ?? now))
            }
            if let last = database.catalog.lastRemoval(inView: table, outputs: outputs) {
                parts.append(.unconfined(last))
            } else if let known = journaled[table] {
                guard let last = known else { continue }
                parts += try await lateRemovals(
                    from: table, among: changes?[table], last: last, origin: origin, by: evaluator)
            } else {
                parts.append(.unconfined(lastAppliedRemoval(from: table) ?? now))
            }
        }

        let replaced = ViewProgress(of: published, in: catalog.positions)?.position
        var cleanups: [DelayedCleanup] = [position, replaced].compactMap { $0?.removals.cleanup }
        for case let period? in parts.map(\.cleanup) + [overtakenPeriod(origin: origin, now: now)] {
            let start: CommitTime = max(CommitTime(microseconds: period.start), origin)
            let end: CommitTime = min(CommitTime(microseconds: period.end), now)
            guard LooseChanges.isLoose(origin: start, committed: end) else { continue }
            cleanups.append(DelayedCleanup(start: start.microseconds, end: end.microseconds))
        }
        var pending: DelayedCleanup?
        for cleanup in cleanups {
            for rollup in rollups {
                pending =
                    cleanup.remainder(after: rollup.position)?.merged(with: pending) ?? pending
            }
        }
        return RemovalRecord(last: min(parts.map(\.last).max() ?? now, now), cleanup: pending)
    }

    /// The period in which buckets froze whose rows may have expired unseen, because a rollup yields and the view has lagged.
    private func overtakenPeriod(origin: CommitTime, now: CommitTime) -> DelayedCleanup? {
        guard view.freeze == nil, LooseChanges.isLoose(origin: origin, committed: now),
            !catalog.isExpirySuspended,
            let expired = RollupRetention.expiredTime(
                among: nearestRollups().flatMap(catalog.retentions), at: now, watermark: origin)
        else { return nil }
        return DelayedCleanup(
            start: origin.microseconds,
            end: expired.rewound(by: .zero - RollupDoubts.grace).microseconds)
    }

    /// An expiry is harmless if the time of each rollup that it reaches comes from the table, because it then waits for the rollup.
    private func hasHarmfulExpiry(_ table: String) -> Bool {
        guard catalog.byName[table]?.options.retention != nil, view.freeze == nil else {
            return false
        }
        return nearestRollups().contains { rollup in
            !catalog.retentions(of: rollup).contains {
                $0.rule.table == table && $0.rule.column != nil
            }
        }
    }

    /// The rollups that depend on the view without another rollup in between.
    private func nearestRollups() -> [MaterializedView] {
        var (found, seen): ([MaterializedView], Set<String>) = ([], [])
        var pending: [MaterializedView] = catalog.views.readers(of: published.table)
        while let reader = pending.popLast() {
            guard seen.insert(reader.id).inserted else { continue }
            if reader.freeze == nil {
                pending += catalog.views.readers(of: reader.table)
            } else if rollups.contains(where: { $0.view.id == reader.id }) {
                found.append(reader)
            }
        }
        return found
    }

    /// Nil if this node can't tell.
    private func lastAppliedRemoval(from table: String) -> CommitTime? {
        guard let times = database.removalTimes(of: table) else { return nil }
        return catalog.byName[table]?.isKeyed == false
            ? times.removal : max(times.removal, times.upsert)
    }

    /// One record for each rollup that may apply a late removal among a table's changes.
    private func lateRemovals(
        from table: String, among changes: WeightedRows?, last: CommitTime, origin: CommitTime,
        by evaluator: any ViewEvaluator
    ) async throws -> [RemovalRecord] {
        // The rollups' times are traced through the plans of the published views.
        guard let changes, view.isPublished else { return [.unconfined(last)] }
        var found: [RemovalRecord] = []
        for rollup in rollups.map(\.view) {
            let watermark: CommitTime = min(catalog.watermark(of: [rollup]) ?? origin, origin)
            // Such a removal causes no report anyway, so a chain without lag needs no query.
            guard LooseChanges.isLoose(origin: watermark, committed: last) else {
                found.append(.unconfined(last))
                continue
            }
            let removals: TableRemovals = TableRemovals(
                table: table, changes: changes, last: last, rollup: rollup,
                earliest: watermark.rewound(by: RollupDoubts.grace))
            if let late = try await evaluator.lateRemovals(among: removals) { found.append(late) }
        }
        return found
    }
}
