package import MarbleSQLSyntax
package import MarbleViews

/// What `MaterializedView.plan` stores, as JSON (`docs/formats/views.md`).
package struct ViewProgram: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case plan = "plan"
        case views = "views"
        case timeZone = "timeZone"
    }

    /// Nil for a full refresh.
    package var plan: ViewPlan?
    /// For a full refresh: the views that the query reads, and then the query, with stored names.
    package var views: [SQLView]
    /// That of the session which created the view; nil for UTC.
    package var timeZone: String?

    package init(views: [SQLView], timeZone: String?) {
        (self.views, self.timeZone) = (views, timeZone)
    }
}
