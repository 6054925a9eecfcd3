import MarbleRaft

/// A materialized view that must see the rows of a base table before they expire (`docs/internals/sinks.md`).
///
/// It is either *archived*, which means that a sink keeps all its rows, or a rollup on another view, which reports late rows.
package struct AwaitedView: Sendable, Equatable {
    package let view: MaterializedView
    /// The holds of those sinks; none for a rollup.
    package let holds: [ChangeHold]
    /// Whether its creator could only read the table. Expiry then overtakes it instead of waiting.
    package let yields: Bool

    /// The longest that writes pause for one of its refreshes.
    package let pauseMax: Duration

    /// The longest that expiry waits for one of its refreshes; nil without a limit.
    package var waitMax: Duration? {
        // Expiry may already be behind by the whole grace period because of a rollup.
        yields ? (isRollup ? .seconds(1) : RollupRetention.grace) : nil
    }

    package var isRollup: Bool { view.freeze != nil }

    /// Whether expiry proceeds if the view is too slow or the disk is full. A rollup ignores the rows that it then misses anyway.
    package var mayBeOvertaken: Bool { yields || isRollup }

    /// A view stays the same while its holds advance.
    package static func == (left: AwaitedView, right: AwaitedView) -> Bool {
        left.view.id == right.view.id
    }
}

extension Catalog {
    /// The views that must see a table's rows before they expire.
    func awaitedViews(of table: String) -> [AwaitedView] {
        views.withDownstream(views.readers(of: table)).compactMap { awaited($0, of: table) }
    }

    fileprivate func awaited(_ view: MaterializedView, of table: String) -> AwaitedView? {
        guard let freeze = view.freeze else { return archived(view, of: table) }
        // A rollup directly on the table finds all late rows in its journal.
        guard view.isPublished, views.owner(of: table) == nil, !views.sourceViews(of: view).isEmpty,
            retentions(of: view).contains(where: { $0.rule.table == table })
        else { return nil }
        return AwaitedView(
            view: view, holds: [], yields: freeze.yields(to: table), pauseMax: .milliseconds(250))
    }

    private func archived(_ view: MaterializedView, of table: String) -> AwaitedView? {
        guard holds.isHeld(view.table),
            views.baseTables(of: view).contains(where: { $0.table == table })
        else { return nil }
        let yields = view.writableRelations?.contains(table) == false
        // A sink that hasn't declared its kind may append.
        let appending = holds.sorted.filter {
            $0.table == view.table && $0.loss == nil && $0.appends != false
        }
        guard !appending.isEmpty else { return nil }
        let writesAll = views.withUpstream([view]).flatMap(\.sources).allSatisfy {
            views.owner(of: $0.table) != nil || view.writableRelations?.contains($0.table) != false
        }
        return AwaitedView(
            view: view, holds: appending, yields: yields,
            pauseMax: writesAll && !yields ? .seconds(1) : .milliseconds(250))
    }

    /// The entry up to which a view has all writes to a base table: `.max` if it lacks none, and 0 if that is unknown.
    func seenIndex(of table: String, by end: MaterializedView) -> RaftIndex {
        var seen: [String: RaftIndex] = [:]
        for view in views.withUpstream([end]) where view.freeze == nil || view.id == end.id {
            let position = ViewProgress(of: view, in: positions)?.position
            seen[view.table] = view.sources.compactMap { source -> RaftIndex? in
                guard let upstream = source.table == table ? .max : seen[source.table] else {
                    return nil
                }
                guard let position, position.index > 0, position.staleMicroseconds == nil else {
                    return 0
                }
                let index = position.index(in: source.table)
                let isBehind =
                    journals[source.table]?.reachesBack(toView: index) == true
                    ? hasChanges(in: source.table, after: index)
                    : isModified(source.table, after: index)
                guard isBehind else { return upstream }
                return source.table == table ? index : min(position.baseIndex, upstream)
            }.min()
        }
        return seen[end.table] ?? .max
    }
}

extension SharedCatalog {
    /// By name. See `ChangeHold.openExpiries`.
    package var holdsWithOpenExpiries: [ChangeHold] { withLock { $0.holds }.withOpenExpiries }

    /// How much longer than retention guarantees an awaited view keeps the rows of its base tables, if it lags by a duration.
    package func overdueTime(awaiting view: MaterializedView, lag: Duration) -> Duration {
        let catalog = current
        guard lag > .zero, view.freeze != nil || catalog.holds.isHeld(view.table) else {
            return .zero
        }
        return catalog.views.baseTables(of: view).reduce(.zero) { longest, source in
            guard let retention = catalog.byName[source.table]?.options.retention,
                catalog.awaited(view, of: source.table)?.yields == false
            else { return longest }
            return max(longest, lag - retention.delayMax)
        }
    }
}

extension Database {
    /// The base tables whose expiry may be among the changes that a view lacks. Call it after taking the refresh's snapshot.
    package func tablesWithUnseenExpiry(for view: MaterializedView) -> [String] {
        let current = catalog.current
        // Rows that leave as time passes can't be told from expired ones.
        let isVolatile = current.views.withUpstream([view]).contains(where: \.isVolatile)
        return current.views.baseTables(of: view).map(\.table).filter { name in
            guard let table = current.byName[name] else { return true }
            let cutoffs = changeFeed.cutoffs(of: table.writeID)
            guard table.options.retention != nil || cutoffs.lastIndex > 0 else { return false }
            return isVolatile
                || max(cutoffs.begin, cutoffs.lastIndex) > current.seenIndex(of: name, by: view)
        }
    }
}
