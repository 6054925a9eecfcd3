package import MarbleDB
internal import MarbleSQLProcess
internal import MarbleViews

/// Derives from the plans of a chain of views whether rows leave the last one as time passes, and whether its refreshes can check that.
package enum AgingAnalysis {
    package static func aging(of view: MaterializedView, in catalog: SharedCatalog) -> ViewAging? {
        let chain = catalog.views.withUpstream([view])
        guard chain.contains(where: \.isVolatile) else { return nil }
        var (aging, plan): (Set<String>, ViewPlan?) = ([], nil)
        var admitsRows = false
        for own in chain {
            plan = (try? ViewProgram(own))?.plan
            if let plan, plan.admitsAgedRows || plan.usesClockAsValue { admitsRows = true }
            // A full refresh has no plan that could rule it out.
            if own.isVolatile && plan.map({ $0.dropsAgedRows || $0.usesClockAsValue }) != false
                || own.sources.contains(where: { aging.contains($0.table) })
            {
                aging.insert(own.table)
            }
        }
        guard aging.contains(view.table) else { return nil }
        var keys = ViewKeys(catalog)
        let hasKey = keys.key(of: view) != nil
        let sources = catalog.views.sourceViews(of: view).filter { aging.contains($0.table) }
        var identities: [String: [String]] = [:]
        // The versions of an aggregate's row come and go at each refresh, which is no loss.
        for source in sources where !ViewForecast.changes(of: source.table, in: catalog).updates {
            let used = view.sources.first { $0.table == source.table }?.columns ?? []
            if let key = keys.key(of: source) {
                if key.allSatisfy(used.contains) { identities[source.table] = key }
            } else if !hasKey {
                identities[source.table] = used
            }
        }
        // The readers of a full refresh are rebuilt each time.
        let isChecked =
            chain.allSatisfy(\.isIncremental) && identities.count == sources.count
            && plan?.findsSkippedRows(agingSources: sources.map(\.table), hasKey: hasKey) == true
        // In an unchecked view, a row that ages out can add another, as in a top N.
        return ViewAging(
            isChecked: isChecked, sources: identities, hasKey: hasKey,
            admitsRows: (admitsRows || !isChecked) && view.readsClock)
    }
}
