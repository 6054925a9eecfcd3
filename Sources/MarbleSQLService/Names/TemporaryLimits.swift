internal import MarbleDB
internal import MarbleFlight

/// Keeps temporary tables and views from filling the catalog, which they share with all others.
enum TemporaryLimits {
    private static let sessionCountMax: Int = 200
    private static let clusterCountMax: Int = 2000

    /// Throws if a stored name is a temporary one, and no further one can be created.
    static func checkRoom(for stored: String, in database: Database) throws(FlightError) {
        guard let session = QualifiedName(temporary: stored)?.session else { return }
        guard database.membersHave(.sqlObjects) else {
            throw FlightError(
                .failedPrecondition,
                "a temporary table or view needs all nodes to run this version; upgrade the others",
                reason: .upgradeRequired)
        }
        let names: [QualifiedName] = database.catalog.temporaryNames
        let isSessionFull: Bool = names.count { $0.session == session } >= sessionCountMax
        guard isSessionFull || names.count >= clusterCountMax else { return }
        throw FlightError(
            .resourceExhausted,
            "the \(isSessionFull ? "session has \(sessionCountMax)" : "cluster has \(clusterCountMax)") temporary tables and views, which is the limit; drop some of them"
        )
    }
}
