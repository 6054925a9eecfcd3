internal import Foundation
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

    private struct Owner: Hashable {
        var client: SQLClient
        /// Several users may share a connection.
        var user: String?
    }

    private struct Entry {
        let user: String?
        /// Nil if only the token identifies it.
        var client: SQLClient?

        var connection: FlightServerConnection? {
            if case .connection(let connection) = client {
                connection as? FlightServerConnection
            } else {
                nil
            }
        }
    }

    private struct State {
        /// By token.
        var entries: [String: Entry] = [:]
        var tokens: [Owner: String] = [:]
        /// The connections whose end is awaited.
        var watched: Set<FlightServerConnection> = []
        /// The tokens of sessions whose clients know that they have ended. A client may miss the response that removes its cookie.
        var reported = RecentNames()
    }

    private static let cookieName: String = "marble_session"

    private let sessions: NameSessions
    private let holds: ConnectionHolds
    private let state = NIOLockedValueBox(State())

    init(_ sessions: NameSessions, holds: ConnectionHolds) {
        self.sessions = sessions
        self.holds = holds
    }

    /// The session of a call's client.
    func find(_ context: FlightCallContext) -> Lookup {
        let token: String? = Self.token(in: context)
        let mark = SessionMark(context.metadata)
        guard token != nil || mark.needsSession || state.withLockedValue({ !$0.entries.isEmpty })
        else {
            return .none
        }
        let caller = ClientTransactions.Caller(context)
        let user: String? = context.identity?.name
        var abandoned: String?
        defer { if let abandoned { sessions.end(token: abandoned) } }
        let lookup: Lookup = state.withLockedValue { state in
            // A client that returns with another node's session has given up the one that it had here.
            if let token, caller.hasCookie, state.entries[token] == nil,
                !state.reported.contains(token),
                let former = state.tokens[Owner(client: .id(caller.id), user: user)]
            {
                remove(former, &state)
                abandoned = former
            }
            if let own = Self.session(of: caller, presenting: token, user: user, in: state),
                let session = sessions.use(own, by: user)
            {
                // The client keeps cookies, so the session doesn't depend on its connection.
                if own == token { bind(own, to: caller.hasCookie ? caller.client : nil, &state) }
                return .found(session)
            }
            if let token, !state.reported.contains(token) {
                return .lost(.unreported(token: token))
            }
            guard mark.needsSession else { return .none }
            // The mark describes the session of another user on this connection.
            if mark.clientID != nil, caller.connection.map(state.watched.contains) == true {
                return .none
            }
            // ADBC's driver ignores the cookies of a failed call, and so still has the token.
            return .lost(token != nil || mark.isLossReported ? .reported : .withConnection)
        }
        if case .found(let session) = lookup, caller.hasCookie, session.token != token {
            Self.setCookie(session, in: context)
        }
        return lookup
    }

    /// What the client's session has that its statements could depend on; nil if the client has no session.
    func contents(of caller: ClientTransactions.Caller, _ context: FlightCallContext) -> (
        hasNames: Bool, hasTimeZone: Bool
    )? {
        let token: String? = Self.token(in: context)
        return state.withLockedValue {
            Self.session(of: caller, presenting: token, user: context.identity?.name, in: $0)
        }.flatMap(sessions.contents)
    }

    private static func token(in context: FlightCallContext) -> String? {
        context.metadata.cookies(named: cookieName)
            .first { UUID(uuidString: String($0)) != nil }.map(String.init)
    }

    /// The token of a caller's open session.
    private static func session(
        of caller: ClientTransactions.Caller, presenting token: String?, user: String?,
        in state: State
    ) -> String? {
        if let token, let entry = state.entries[token], entry.user == user { return token }
        // A client that has lost its session must not get that of another one on its connection.
        guard caller.hasCookie || token.map(state.reported.contains) ?? true,
            let client = caller.client
        else { return nil }
        return state.tokens[Owner(client: client, user: user)]
    }

    /// The session that a ticket names.
    func find(token: String, _ context: FlightCallContext) throws(FlightError) -> NameSession {
        guard let session = sessions.use(token, by: context.identity?.name) else { throw Self.lost }
        return session
    }

    /// The refusal of a client that has lost its session. A client with the session's cookie may set up a new one afterwards.
    func report(_ loss: Loss, _ context: FlightCallContext) -> FlightError {
        if loss == .unread { return Self.lostUnread }
        guard case .unreported(let token) = loss else {
            return loss == .reported ? Self.lost : Self.lostWithConnection
        }
        forget(token, context)
        var mark = SessionMark(context.metadata)
        if mark.needsSession {
            mark.isLossReported = true
            mark.setCookie(in: context)
        }
        return Self.lost
    }

    private static let lostWithConnection: FlightError = FlightError(
        .notFound,
        "the session's time zone, temporary tables and default schema are gone, because the client has reconnected or changed nodes. The statement wasn't run; open a new connection, and set the session up again",
        reason: .objectNotFound)

    private static let lostUnread: FlightError = FlightError(
        .notFound,
        "the session's transaction, time zone, temporary tables and default schema are gone, because the client has reconnected. The statement wasn't run; open a new connection, and set the session up again",
        reason: .objectNotFound)

    private static let lost = FlightError(
        .notFound,
        "the session's time zone, temporary tables and default schema are gone: the session was unused for an hour, or began on another node or before this node restarted. The statement wasn't run; set the session up again with USE, SET or CREATE TEMP, or open a new connection",
        reason: .objectNotFound)

    /// The session of a call's client, which is new unless a concurrent call has opened it.
    func open(_ context: FlightCallContext) throws -> NameSession {
        guard let client = ClientTransactions.Caller(context).client else {
            throw FlightError(
                .failedPrecondition,
                "a time zone, temporary tables and a default schema need a session, and the connection doesn't identify the client behind a proxy or over plain HTTP; \(ClientTransactions.cookieRemedy)"
            )
        }
        let owner = Owner(client: client, user: context.identity?.name)
        var unwatched: FlightServerConnection?
        let session = try state.withLockedValue { state in
            if let token = state.tokens[owner], let open = sessions.use(token, by: owner.user) {
                return open
            }
            let new = try sessions.open(for: owner.user) { [weak self] token in
                self?.state.withLockedValue { self?.remove(token, &$0) }
            }
            state.entries[new.token] = Entry(user: owner.user)
            bind(new.token, to: client, &state)
            if let connection = state.entries[new.token]?.connection,
                state.watched.insert(connection).inserted
            {
                unwatched = connection
            }
            return new
        }
        if let unwatched {
            unwatched.whenClosed { [self] in
                let tokens = state.withLockedValue { state in
                    state.watched.remove(unwatched)
                    let tokens = state.entries.filter { $0.value.connection == unwatched }.keys
                    for token in tokens { remove(token, &state) }
                    return tokens
                }
                for token in tokens { sessions.end(token: token) }
            }
        }
        Self.setCookie(session, in: context)
        return session
    }

    /// Removes the cookie of a client that has closed its session.
    func close(_ lookup: Lookup, _ context: FlightCallContext) {
        switch lookup {
        case .lost(.unreported(let token)): forget(token, context)
        case .none, .lost: break
        case .found(let session):
            forget(session.token, context)
        }
    }

    private static func setCookie(_ session: NameSession, in context: FlightCallContext) {
        context.addResponseHeader("set-cookie", "\(cookieName)=\(session.token)")
    }

    /// Removes a client's cookie, and ignores it from now on.
    private func forget(_ token: String, _ context: FlightCallContext) {
        context.addResponseHeader("set-cookie", "\(Self.cookieName)=; Max-Age=0")
        state.withLockedValue { $0.reported.insert(token) }
    }

    /// Changes the client that a session belongs to.
    private func bind(_ token: String, to client: SQLClient?, _ state: inout State) {
        guard let entry = state.entries[token], entry.client != client else { return }
        if let old = entry.client, case let owner = Owner(client: old, user: entry.user),
            state.tokens[owner] == token
        {
            state.tokens[owner] = nil
        }
        if let connection = entry.connection { holds.release(connection, for: token) }
        state.entries[token]?.client = client
        if let client { state.tokens[Owner(client: client, user: entry.user)] = token }
        let connection = state.entries[token]?.connection
        if let connection { holds.hold(connection, for: token) }
        sessions.setHasConnection(connection != nil, of: token)
    }

    private func remove(_ token: String, _ state: inout State) {
        bind(token, to: nil, &state)
        state.entries[token] = nil
    }
}

extension FlightMetadata {
    /// The values of the request's cookies with a name.
    func cookies(named name: String) -> [Substring] {
        values("cookie").flatMap { $0.split(separator: ";") }.compactMap { pair in
            let pair: Substring = pair.drop { $0 == " " }
            return pair.hasPrefix("\(name)=") ? pair.dropFirst(name.count + 1) : nil
        }
    }
}
