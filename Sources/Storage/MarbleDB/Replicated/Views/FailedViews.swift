/// The materialized views whose last refresh has failed, or that are paused. They are derived whenever positions and definitions
/// change, so that a read needs only to see that there are none.
package struct FailedViews: Sendable {
    private var ids: Set<String> = []
    fileprivate var pausedIDs: Set<String> = []

    package var isEmpty: Bool { ids.isEmpty && pausedIDs.isEmpty }

    mutating func set(_ id: String, isFailed: Bool) {
        if isFailed { ids.insert(id) } else { ids.remove(id) }
    }

    /// The views that have failed here or at another time.
    package func union(_ other: FailedViews?) -> FailedViews {
        other.map { FailedViews(ids: ids.union($0.ids), pausedIDs: pausedIDs.union($0.pausedIDs)) }
            ?? self
    }

    /// An outdated view isn't refreshed itself, so it shares the failure of its replacement.
    fileprivate func contains(_ view: MaterializedView, among views: MaterializedViews) -> Bool {
        if ids.contains(view.id) || pausedIDs.contains(view.id) { return true }
        guard view.isOutdated == true, let successor = views.successor(of: view) else {
            return false
        }
        return ids.contains(successor.id)
    }
}

/// Why the rows of a materialized view no longer follow its base tables.
package struct ViewFailure: Sendable {
    /// The name of the view that is read.
    package let view: String
    /// The name of that view, or of the upstream view that can't be refreshed.
    package let failedView: String
    /// Whether `failedView` is paused.
    package let isPaused: Bool
}

extension SharedCatalog {
    package var failedViews: FailedViews {
        withLock { catalog in
            var failed = catalog.positions.failedViews
            failed.pausedIDs = catalog.objects.materializedViews.pausedIDs
            return failed
        }
    }

    /// Nil unless a name of SQL stands for a view that has failed or is paused, or that reads such a view at any depth.
    package func viewFailure(behind table: String, among failed: FailedViews) -> ViewFailure? {
        guard !failed.isEmpty, let name = withLock({ $0.resolve(table)?.key }),
            case let views = views, let view = views.owner(of: name),
            let cause = views.withUpstream([view]).first(where: {
                failed.contains($0, among: views)
            })
        else { return nil }
        return ViewFailure(
            view: view.name, failedView: cause.name, isPaused: failed.pausedIDs.contains(cause.id))
    }
}
