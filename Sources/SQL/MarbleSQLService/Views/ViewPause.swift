internal import MarbleDB
internal import MarbleFlight

/// Runs `ALTER MATERIALIZED VIEW … PAUSE` and `RESUME`, without the SQL process. The caller has linearized.
struct ViewPause: Sendable {
    let objects: ObjectChangeRun

    private var sql: SQLService { objects.sql }

    /// Changes a view together with its unfinished replacement, which may be published meanwhile.
    func set(_ name: String, isPaused: Bool, ifExists: Bool) async throws {
        while true {
            try Task.checkCancellation()
            let found: MaterializedView
            do { found = try sql.materializedView(name) } catch {
                guard ifExists, error.reason == .objectNotFound else { throw error }
                return
            }
            try sql.host.access.require(
                .admin, table: found.name, writtenAs: name, for: "this statement")
            let views = sql.host.database.catalog.views.named(name)
            guard let view = views.last(where: { ($0.isPaused == true) != isPaused }) else {
                return
            }
            if isPaused { try sql.host.require(.pausedViews, for: "pausing a materialized view") }
            do {
                try await objects.apply(view.setting(isPaused: isPaused), ignoring: .objectNotFound)
            } catch let error as FlightError where error.reason == .tableAltered {
                // The next attempt starts from the new definition.
            }
            try await sql.host.linearize()
        }
    }

    /// Throws if a view or an upstream one is paused.
    ///
    /// - Parameter failure: precedes the cause in the message.
    static func check(
        _ view: MaterializedView, on host: any SQLHost, failure: @autoclosure () -> String
    )
        throws(FlightError)
    {
        guard let paused = host.database.catalog.views.firstPaused(behind: view) else { return }
        let cause =
            host.access.allows(.reader, table: paused.name)
            ? "\"\(paused.name)\" is paused; run ALTER MATERIALIZED VIEW … RESUME"
            : "an upstream view is paused; ask an administrator to resume it"
        throw FlightError(.failedPrecondition, "\(failure()): \(cause)")
    }
}
