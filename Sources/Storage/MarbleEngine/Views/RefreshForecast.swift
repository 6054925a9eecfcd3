package import MarbleDB

/// Predicts the work of `ViewService.refresh`, for callers that can do without it.
package enum RefreshForecast {
    /// The views that a refresh would evaluate now, if all but the paused ones are available: those of its chain, and of their groups.
    package static func views(refreshedWith view: MaterializedView, in database: Database)
        -> [MaterializedView]
    {
        let catalog = database.catalog
        func outdated(_ ordered: [MaterializedView]) -> [MaterializedView] {
            var tables: Set<String> = []
            for own in ordered {
                let backlog = catalog.progress(of: own).flatMap {
                    catalog.backlogTime(of: own, at: $0.position)
                }
                if backlog != nil || own.readsClock
                    || own.sources.contains(where: { tables.contains($0.table) })
                {
                    tables.insert(own.table)
                }
            }
            return ordered.filter { tables.contains($0.table) }
        }
        let views = catalog.views
        let chain = outdated(views.withUpstream([view]))
        guard database.membersHave(.viewGroups) else { return chain }
        return outdated(
            ViewGroups(views, isEnabled: true).round(
                for: chain, isAvailable: { $0.isPaused != true },
                hasAllWrites: { catalog.hasAllWrites($0) }))
    }
}
