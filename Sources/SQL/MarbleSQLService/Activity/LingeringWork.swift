internal import MarbleSQLSyntax

/// Cancelled work that DuckDB is still running, although nobody waits for its result.
struct LingeringWork: Backend {
    /// That of the statement, if it is one.
    let id: UInt64
    let statement: RunningStatement?
    /// The materialized view, if it is a refresh.
    let view: String?
    let start: ContinuousClock.Instant = .now

    var activity: Activity {
        if let statement { return statement.activity }
        var activity = Activity(view == nil ? .statement : .refresh, .cancelling, for: .now - start)
        activity.relation = view
        return activity
    }

    /// It is already being stopped.
    func receive(_ signal: BackendSignal) {}
}
