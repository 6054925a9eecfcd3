package import MarbleSQLSyntax
package import MarbleViews

/// What `MaterializedView.plan` stores, as JSON (`docs/formats/views.md`).
package struct ViewProgram: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case plan = "plan"
        case views = "views"
        case queries = "queries"
        case timeZone = "timeZone"
        case key = "key"
        case sourceKeys = "sourceKeys"
        case frozenKey = "frozenKey"
    }

    /// Nil for a full refresh.
    package var plan: ViewPlan?
    /// For a full refresh: the views that the query reads, and then the query, with stored names.
    package var views: [SQLView]
    /// The same for an incremental view, unless it was created in a cluster with release 0.4.0. For a full refresh, it is nil
    /// until the view has been planned again, and then empty.
    package var queries: [SQLView]?
    /// That of the session which created the view; nil for UTC.
    package var timeZone: String?
    /// For a full refresh: the positions of the key's columns.
    package var key: [Int]?
    /// With `key`: the keys of the sources that it was derived from.
    package var sourceKeys: [String: [String]]?
    /// For a rollup: the key of the frozen rows that it has inherited; empty if there are none, and nil if it is unknown.
    package var frozenKey: [String]?

    package init(views: [SQLView], timeZone: String?) {
        (self.views, self.timeZone) = (views, timeZone)
    }
}
