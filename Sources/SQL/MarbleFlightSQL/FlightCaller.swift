internal import MarbleFlight
internal import MarbleSQLService
internal import NIOCore

/// The client of one Flight call, with the session that its cookies, mark or connection lead to.
final class FlightCaller: SQLCaller {
    let resources: FlightSQLResources
    let origin: CallOrigin
    let lookup: ClientSessions.Lookup
    let memory: StatementMemory?

    init(_ resources: FlightSQLResources, _ origin: CallOrigin, lookup: ClientSessions.Lookup) {
        (self.resources, self.origin, self.lookup) = (resources, origin, lookup)
        memory = StatementMemory { [context = origin.context] in context.requestMemory }
    }

    var context: FlightCallContext { origin.context }
    var identity: FlightIdentity? { context.identity }
    var address: SocketAddress? { context.remoteAddress }
    var session: NameSession? { if case .found(let session) = lookup { session } else { nil } }
    var hasLostSession: Bool { if case .lost = lookup { true } else { false } }

    func openSession() throws -> NameSession { try resources.sessions.open(origin) }

    /// A client with cookies may make both kinds of requests after it was notified.
    func checkSession(isSettingUp: Bool, isQualified: Bool) throws {
        guard case .lost(let loss) = lookup else { return }
        let isIndependent = isSettingUp || isQualified && !origin.mark.hasSettings
        if loss == .reported, isIndependent { return }
        throw resources.sessions.report(loss, origin)
    }

    /// Whether the client wants an error from a rollback that DDL has made partial.
    @discardableResult
    func isRollbackStrict() throws(FlightError) -> Bool {
        let mode = context.metadata.first("marble-rollback")
        guard mode == nil || mode == "strict" else {
            throw FlightError(.invalidArgument, "the header marble-rollback must be \"strict\"")
        }
        return mode != nil
    }

    /// Before release 0.5, `marble sql` takes `ROLLBACK TO` for the transaction's end, and commits each later statement.
    func checkKnowsSavepoints() throws(FlightError) {
        guard context.metadata.first("user-agent")?.hasPrefix("marble-flight") == true,
            try !isRollbackStrict()
        else { return }
        throw FlightError(
            .unimplemented,
            "savepoints require marble sql 0.5 or later; upgrade it. In a Swift program, send the header marble-rollback: strict"
        )
    }
}
