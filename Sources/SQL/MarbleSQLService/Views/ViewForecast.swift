package import MarbleDB
internal import MarbleSQLProcess
internal import MarbleViews

/// The changes besides inserts that a materialized view's definition suggests. It is an estimate, so it serves only for warnings.
package struct ViewForecast {
    private let catalog: SharedCatalog
    /// The IDs of the views with each kind of change.
    private var updating: Set<String> = []
    private var deleting: Set<String> = []

    /// Both are false for a table.
    package static func changes(of table: String, in catalog: SharedCatalog) -> (
        updates: Bool, deletes: Bool
    ) {
        guard let view = catalog.views.owner(of: table) else { return (false, false) }
        var forecast = ViewForecast(catalog: catalog)
        for each in catalog.views.withUpstream([view]) { forecast.add(each) }
        return (forecast.updating.contains(view.id), forecast.deleting.contains(view.id))
    }

    private init(catalog: SharedCatalog) { self.catalog = catalog }

    /// The view's sources must have been added.
    private mutating func add(_ view: MaterializedView) {
        let plan: ViewPlan? = (try? ViewProgram(view))?.plan
        let updates: Bool = plan?.revisesRows { isView($0, among: updating) } ?? false
        let losesInput: Bool = view.sources.contains { source in
            isView(source.table, among: deleting) || hasRetention(source.table)
        }
        if updates { updating.insert(view.id) }
        // A rollup outlives the rows of its source.
        if view.freeze == nil, losesInput || plan?.dropsAgedRows == true {
            deleting.insert(view.id)
        }
    }

    private func isView(_ table: String, among ids: Set<String>) -> Bool {
        catalog.views.owner(of: table).map { ids.contains($0.id) } ?? false
    }

    private func hasRetention(_ table: String) -> Bool {
        (try? catalog.outline(of: table))?.options.retention != nil
    }
}
