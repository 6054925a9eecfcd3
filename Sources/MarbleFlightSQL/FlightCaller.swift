internal import MarbleFlight
internal import MarbleSQLService
internal import NIOCore

/// The client of one Flight call, with the session that its cookies, mark or connection lead to.
final class FlightCaller: SQLCaller {
    let resources: FlightSQLResources
    let context: FlightCallContext
    let lookup: ClientSessions.Lookup

    /// - Parameter lookup: replaces the session of the call.
    init(
        _ resources: FlightSQLResources, _ context: FlightCallContext,
        lookup: ClientSessions.Lookup? = nil
    ) {
        (self.resources, self.context) = (resources, context)
        self.lookup =
            lookup
            ?? (resources.unreadMarks.hasLostState(context)
                ? .lost(.unread) : resources.sessions.find(context))
    }

    var identity: FlightIdentity? { context.identity }
    var address: SocketAddress? { context.remoteAddress }
    var session: NameSession? { if case .found(let session) = lookup { session } else { nil } }
    var hasLostSession: Bool { if case .lost = lookup { true } else { false } }

    func openSession() throws -> NameSession { try resources.sessions.open(context) }

    /// A client with cookies may make both kinds of requests after it was notified.
    func checkSession(isSettingUp: Bool, isQualified: Bool) throws {
        guard case .lost(let loss) = lookup else { return }
        let isIndependent = isSettingUp || isQualified && !SessionMark(context.metadata).hasTimeZone
        if loss == .reported, isIndependent { return }
        throw resources.sessions.report(loss, context)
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
}
