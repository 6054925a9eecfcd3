package import MarbleDB
internal import MarbleFlight

/// Words the warnings for a caller that reads failed or paused materialized views. They omit the views' errors, which can quote source rows.
package struct FailedViewWarnings: Sendable {
    private let catalog: SharedCatalog
    private let access: TableAccess
    private let failed: FailedViews

    /// Nil if no view has failed or is paused.
    ///
    /// - Parameter earlier: the views that had failed when the caller's snapshot was taken.
    package init?(_ database: Database, for access: TableAccess, earlier: FailedViews? = nil) {
        failed = database.catalog.failedViews.union(earlier)
        guard !failed.isEmpty else { return nil }
        catalog = database.catalog
        self.access = access
    }

    /// The same for a statement, which may belong to a transaction.
    init?(_ sql: SQLService, transaction: String?) {
        self.init(
            sql.host.database, for: sql.host.access,
            earlier: transaction.flatMap { try? sql.transaction($0).failedViews })
    }

    /// One warning for each outdated view among some tables.
    package func messages(about tables: [String]) -> [String] {
        let failures = tables.compactMap { catalog.viewFailure(behind: $0, among: failed) }
        return Set(failures.filter { access.allows(.reader, table: $0.view) }.map(message)).sorted()
    }

    private func message(about failure: ViewFailure) -> String {
        let subject = "materialized view \"\(failure.view)\""
        let symptom =
            failure.isPaused
            ? "is paused, so its rows may be outdated"
            : "can't be refreshed, so its rows are outdated"
        guard access.allows(.reader, table: failure.failedView) else {
            return
                "\(subject) depends on a view that \(symptom); ask an administrator to \(failure.isPaused ? "resume" : "repair") that view"
        }
        let cause =
            failure.view == failure.failedView ? "" : " depends on \"\(failure.failedView)\", which"
        let remedy =
            failure.isPaused
            ? "run ALTER MATERIALIZED VIEW … RESUME" : "see the error in marble.materialized_views"
        return "\(subject)\(cause) \(symptom); \(remedy)"
    }
}
