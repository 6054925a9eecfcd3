internal import MarbleFlight
internal import MarbleSQLService
internal import NIOConcurrencyHelpers

/// Finds the `NameSession` of a Flight client, whose calls may come on any connection.
///
/// A session belongs to a client's cookie, or else to its connection. A client that keeps cookies also gets the session's token as
/// one. A node that lacks the session of a token or a `SessionMark` refuses statements, instead of silently resolving their names
/// to other tables.
final class ClientSessions: Sendable {
    /// What a call has.
    enum Lookup: Sendable {
        case none
        case found(NameSession)
        /// The client's session has ended or is on another node.
        case lost(Loss)
    }

    enum Loss: Sendable, Equatable {
        /// The client has the session's cookie, and doesn't know yet.
        case unreported(token: String)
        /// A client with cookies has received the error, and may begin a new session.
        case reported
        /// The client keeps no cookies, so the node can't tell whether it has received the error.
        case withConnection
        /// The same for state that only `UnreadMarks` knows of, which may be a transaction.
        case unread
    }

    private let sessions: NameSessions
    private let holds: ConnectionHolds
    /// The connections whose end is awaited.
    private let watched: NIOLockedValueBox<Set<FlightServerConnection>> = NIOLockedValueBox([])
    /// The tokens of sessions whose clients know that they have ended. A client may miss the response that removes its cookie.
    private let reported: RecentValues<String, Void> = RecentValues(countMax: 10_000)

    init(_ sessions: NameSessions, holds: ConnectionHolds) {
        self.sessions = sessions
        self.holds = holds
    }

    /// The session of a call's client.
    func find(_ caller: CallOrigin) -> Lookup {
        let (token, mark) = (caller.sessionToken, caller.mark)
        // A client that returns with another node's session has given up the one that it had here.
        if let token = unreportedToken(of: caller), caller.hasCookie, !sessions.isOpen(token),
            let former = sessions.token(of: .id(caller.id), user: caller.user)
        {
            sessions.end(token: former)
        }
        if let session = session(of: caller) {
            if session.token == token {
                // The client keeps cookies, so the session doesn't depend on its connection.
                sessions.move(session, to: caller.hasCookie ? caller.client : nil)
            } else if caller.hasCookie {
                caller.context.setCookie(CallOrigin.sessionCookie, to: session.token)
            }
            return .found(session)
        }
        if let token = unreportedToken(of: caller) { return .lost(.unreported(token: token)) }
        guard mark.needsSession else { return .none }
        // The mark describes the session of another user on this connection.
        if mark.clientID != nil,
            watched.withLockedValue({ caller.connection.map($0.contains) }) == true
        {
            return .none
        }
        // ADBC's driver ignores the cookies of a failed call, and so still has the token.
        return .lost(token != nil || mark.isLossReported ? .reported : .withConnection)
    }

    /// What the client's session has that its statements could depend on; nil if the client has no session.
    func contents(of caller: CallOrigin) -> (hasNames: Bool, hasSettings: Bool)? {
        session(of: caller).flatMap { sessions.contents(of: $0.token) }
    }

    private func unreportedToken(of caller: CallOrigin) -> String? {
        caller.sessionToken.flatMap { reported[$0] == nil ? $0 : nil }
    }

    private func session(of caller: CallOrigin) -> NameSession? {
        if let token = caller.sessionToken, let session = sessions.use(token, by: caller.user) {
            return session
        }
        // A client that has lost its session must not get that of another one on its connection.
        guard caller.hasCookie || unreportedToken(of: caller) == nil,
            let client = caller.client, let token = sessions.token(of: client, user: caller.user)
        else { return nil }
        return sessions.use(token, by: caller.user)
    }

    /// The session that a ticket names.
    func find(token: String, _ caller: CallOrigin) throws(FlightError) -> NameSession {
        guard let session = sessions.use(token, by: caller.user) else { throw Self.lost }
        return session
    }

    /// The refusal of a client that has lost its session. A client with the session's cookie may set up a new one afterwards.
    func report(_ loss: Loss, _ caller: CallOrigin) -> FlightError {
        if loss == .unread { return Self.lostUnread }
        guard case .unreported(let token) = loss else {
            return loss == .reported ? Self.lost : Self.lostWithConnection
        }
        forget(token, caller)
        var mark = caller.mark
        if mark.needsSession {
            mark.isLossReported = true
            mark.setCookie(in: caller.context)
        }
        return Self.lost
    }

    private static let lostWithConnection: FlightError = FlightError(
        .notFound,
        "the session's settings, temporary tables and default schema are gone, because the client has reconnected or changed nodes. The statement wasn't run; open a new connection, and set the session up again",
        reason: .objectNotFound)

    private static let lostUnread: FlightError = FlightError(
        .notFound,
        "the session's transaction, settings, temporary tables and default schema are gone, because the client has reconnected. The statement wasn't run; open a new connection, and set the session up again",
        reason: .objectNotFound)

    private static let lost = FlightError(
        .notFound,
        "the session's settings, temporary tables and default schema are gone: the session was unused for an hour, or began on another node or before this node restarted. The statement wasn't run; set the session up again with USE, SET or CREATE TEMP, or open a new connection",
        reason: .objectNotFound)

    /// The session of a call's client, which is new unless a concurrent call has opened it.
    func open(_ caller: CallOrigin) throws -> NameSession {
        guard let client = caller.client else {
            throw FlightError(
                .failedPrecondition,
                "settings, temporary tables and a default schema need a session, and the connection doesn't identify the client behind a proxy or over plain HTTP; \(ClientTransactions.cookieRemedy)"
            )
        }
        let connection = caller.hasCookie ? nil : caller.connection
        let hold = connection.map { ConnectionHolds.Hold($0, in: holds) }
        let session = try sessions.open(for: client, user: caller.user, retaining: hold)
        if let connection, watched.withLockedValue({ $0.insert(connection).inserted }) {
            connection.whenClosed { [self] in
                watched.withLockedValue { _ = $0.remove(connection) }
                sessions.endAll(of: client)
            }
        }
        caller.context.setCookie(CallOrigin.sessionCookie, to: session.token)
        return session
    }

    /// Removes the cookie of a client that has closed its session.
    func close(_ lookup: Lookup, _ caller: CallOrigin) {
        switch lookup {
        case .lost(.unreported(let token)): forget(token, caller)
        case .none, .lost: break
        case .found(let session): forget(session.token, caller)
        }
    }

    /// Removes a client's cookie, and ignores it from now on.
    private func forget(_ token: String, _ caller: CallOrigin) {
        caller.context.setCookie(CallOrigin.sessionCookie, to: nil)
        reported.set((), for: token)
    }
}
