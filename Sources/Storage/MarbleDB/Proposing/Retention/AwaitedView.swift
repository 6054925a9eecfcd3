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
        guard view.isPublished, !view.followsWatermarks, views.owner(of: table) == nil,
            !views.sourceViews(of: view).isEmpty,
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
