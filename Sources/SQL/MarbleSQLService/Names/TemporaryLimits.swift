internal import MarbleDB
internal import MarbleFlight

/// Keeps temporary tables and views from filling the catalog, which they share with all others.
enum TemporaryLimits {
    private static let sessionCountMax: Int = 200
    private static let clusterCountMax: Int = 2000
    /// The last part of the cluster's limit is reserved for callers that have few objects. A node knows only its own sessions'
    /// users, so it couldn't enforce a share of the total.
    private static let reservedCount: Int = 400
    private static let modestCountMax: Int = 40

    /// Throws if a stored name is a temporary one, and no further one can be created.
    static func checkRoom(for stored: String, in sql: SQLService) throws(FlightError) {
        let database = sql.host.database
        guard let session = QualifiedName(temporary: stored)?.session else { return }
        try sql.host.require(.sqlObjects, for: "a temporary table or view")
        let names: [QualifiedName] = database.catalog.temporaryNames
        let isSessionFull: Bool = names.count { $0.session == session } >= sessionCountMax
        guard isSessionFull || names.count >= clusterCountMax else {
            return try checkShare(of: names, in: sql)
        }
        throw FlightError(
            .resourceExhausted,
            "the \(isSessionFull ? "session has \(sessionCountMax)" : "cluster has \(clusterCountMax)") temporary tables and views, which is the limit; drop some of them"
        )
    }

    private static func checkShare(of names: [QualifiedName], in sql: SQLService)
        throws(FlightError)
    {
        guard names.count >= clusterCountMax - reservedCount,
            let user = sql.host.access.restrictedName
        else { return }
        let sessions = sql.resources.nameSessions.ids(of: user)
        let ownCount = names.count { $0.session.map(sessions.contains) == true }
        guard ownCount >= modestCountMax else { return }
        throw FlightError(
            .resourceExhausted,
            "this caller has \(ownCount) temporary tables and views on this node, and the cluster's last \(reservedCount) are reserved for callers with fewer than \(modestCountMax); drop some of them"
        )
    }
}
