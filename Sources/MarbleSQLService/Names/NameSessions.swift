internal import Foundation
internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// A client's own state: its temporary tables and views, its default schema and its time zone.
struct NameSession: Sendable, Hashable {
    /// Stands for the ID of a session that a statement has yet to open.
    static let placeholderID: String = "00000000-0000-0000-0000-000000000000"

    /// Part of the stored names of its temporary tables, so it is no secret.
    let id: String
    /// The secret by which cookies and tickets refer to it.
    let token: String
    /// The schemas that are searched before `main`.
    var schemas: [String] = []
    /// As DuckDB names it; nil for UTC.
    var timeZone: String?
}

/// The sessions of this node's clients that have temporary tables, a default schema or a time zone. Other clients have none.
///
/// A session belongs to a client's cookie, or else to its connection. A client that keeps cookies also gets the session's token as
/// one. A node that lacks the session of a token or a `SessionMark` refuses statements, instead of silently resolving their names
/// to other tables.
package final class NameSessions: Sendable {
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
        var session: NameSession
        let user: String?
        /// Nil if only the token identifies it.
        var client: SQLClient?
        var lastUse: ContinuousClock.Instant
        var hasTemporaryObjects: Bool = false

        var connection: FlightServerConnection? {
            if case .connection(let connection) = client { connection } else { nil }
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
        var endCount: Int = 0
    }

    private static let cookieName: String = "marble_session"
    private static let countMax: Int = 10_000
    /// A session that has no connection ends when it has been unused for so long.
    private static let idleTimeMax: Duration = .seconds(3600)

    private let nodeID: @Sendable () -> UInt64
    private let holds: ConnectionHolds
    private let state = NIOLockedValueBox(State())

    init(nodeID: @escaping @Sendable () -> UInt64, holds: ConnectionHolds) {
        self.nodeID = nodeID
        self.holds = holds
    }

    // MARK: Calls

    /// The session of a call's client.
    func find(_ context: FlightCallContext) -> Lookup {
        let token: String? = Self.token(in: context)
        let mark = SessionMark(context.metadata)
        guard token != nil || mark.needsSession || state.withLockedValue({ !$0.entries.isEmpty })
        else {
            return .none
        }
        let caller = SQLSessions.Caller(context)
        let user: String? = context.identity?.name
        let lookup: Lookup = state.withLockedValue { state in
            // A client that returns with another node's session has given up the one that it had here.
            if let token, caller.hasCookie, state.entries[token] == nil,
                !state.reported.contains(token),
                let former = state.tokens[Owner(client: .cookie(caller.id), user: user)]
            {
                end(former, &state)
            }
            if let own = Self.session(of: caller, presenting: token, user: user, in: state) {
                // The client keeps cookies, so the session doesn't depend on its connection.
                if own == token { bind(own, to: caller.hasCookie ? caller.client : nil, &state) }
                return use(own, &state)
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
    func contents(of caller: SQLSessions.Caller, _ context: FlightCallContext) -> (
        hasNames: Bool, hasTimeZone: Bool
    )? {
        let token: String? = Self.token(in: context)
        return state.withLockedValue { state in
            guard
                let own = Self.session(
                    of: caller, presenting: token, user: context.identity?.name, in: state),
                let entry = state.entries[own]
            else { return nil }
            let hasNames: Bool = entry.hasTemporaryObjects || !entry.session.schemas.isEmpty
            return (hasNames, entry.session.timeZone != nil)
        }
    }

    private static func token(in context: FlightCallContext) -> String? {
        context.metadata.cookies(named: cookieName)
            .first { UUID(uuidString: String($0)) != nil }.map(String.init)
    }

    /// The token of a caller's open session.
    private static func session(
        of caller: SQLSessions.Caller, presenting token: String?, user: String?, in state: State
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
        let lookup: Lookup = state.withLockedValue { state in
            state.entries[token]?.user == context.identity?.name ? use(token, &state) : .none
        }
        guard case .found(let session) = lookup else { throw Self.lost }
        return session
    }

    private func use(_ token: String, _ state: inout State) -> Lookup {
        state.entries[token]?.lastUse = .now
        return state.entries[token].map { .found($0.session) } ?? .none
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
    func open(_ context: FlightCallContext) throws(FlightError) -> NameSession {
        guard let client = SQLSessions.Caller(context).client else {
            throw FlightError(
                .failedPrecondition,
                "a time zone, temporary tables and a default schema need a session, and the connection doesn't identify the client behind a proxy or over plain HTTP; \(SQLSessions.cookieRemedy)"
            )
        }
        let owner = Owner(client: client, user: context.identity?.name)
        let new = NameSession(id: Self.makeID(nodeID: nodeID()), token: RandomID.make())
        let (session, unwatched): (NameSession?, FlightServerConnection?) = state.withLockedValue {
            state in
            if let token = state.tokens[owner] { return (state.entries[token]?.session, nil) }
            guard state.entries.count < Self.countMax else { return (nil, nil) }
            state.entries[new.token] = Entry(session: new, user: owner.user, lastUse: .now)
            bind(new.token, to: client, &state)
            guard case .connection(let connection) = client,
                state.watched.insert(connection).inserted
            else { return (new, nil) }
            return (new, connection)
        }
        guard let session else {
            throw FlightError(
                .resourceExhausted,
                "\(Self.countMax) sessions on this node have temporary tables, a default schema or a time zone, which is the limit; close some of them"
            )
        }
        if let unwatched {
            unwatched.whenClosed { [self] in
                _ = state.withLockedValue { $0.watched.remove(unwatched) }
                end { $0.connection == unwatched }
            }
        }
        Self.setCookie(session, in: context)
        return session
    }

    func setSchemas(_ schemas: [String], of session: NameSession) {
        state.withLockedValue { $0.entries[session.token]?.session.schemas = schemas }
    }

    func setTimeZone(_ timeZone: String?, of session: NameSession) {
        state.withLockedValue { $0.entries[session.token]?.session.timeZone = timeZone }
    }

    func setHasTemporaryObjects(_ hasObjects: Bool, of session: NameSession) {
        state.withLockedValue { $0.entries[session.token]?.hasTemporaryObjects = hasObjects }
    }

    /// `CloseSession`.
    func close(_ lookup: Lookup, _ context: FlightCallContext) {
        switch lookup {
        case .lost(.unreported(let token)): forget(token, context)
        case .none, .lost: break
        case .found(let session):
            state.withLockedValue { end(session.token, &$0) }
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
        if case .connection(let connection) = client { holds.hold(connection, for: token) }
    }

    // MARK: Upkeep

    /// The IDs of the open sessions.
    package var ids: Set<String> {
        state.withLockedValue { Set($0.entries.values.map(\.session.id)) }
    }

    func ids(of user: String) -> Set<String> {
        state.withLockedValue {
            Set($0.entries.values.filter { $0.user == user }.map(\.session.id))
        }
    }

    /// How many sessions have ended.
    package var endCount: Int { state.withLockedValue { $0.endCount } }

    /// Ends the sessions that have no connection, and have been unused for an hour.
    package func endIdle(now: ContinuousClock.Instant) {
        end { $0.connection == nil && now - $0.lastUse > Self.idleTimeMax }
    }

    package func end(id: String) { end { $0.session.id == id } }

    private func end(where isEnded: (Entry) -> Bool) {
        state.withLockedValue { state in
            for token in state.entries.filter({ isEnded($0.value) }).keys { end(token, &state) }
        }
    }

    private func end(_ token: String, _ state: inout State) {
        bind(token, to: nil, &state)
        state.entries[token] = nil
        state.endCount += 1
    }

    // MARK: IDs

    /// A UUID whose first half is the node's ID, so that a restarted node recognizes the tables of its former sessions.
    private static func makeID(nodeID: UInt64) -> String {
        let number: UInt128 = UInt128(nodeID) << 64 | UInt128(UInt64.random(in: 1 ... .max))
        return UUID(uuid: unsafeBitCast(number.bigEndian, to: uuid_t.self)).uuidString
    }

    /// Whether this node has opened the session with an ID, in this run or an earlier one.
    package func isOwn(id: String) -> Bool {
        UInt64(id.filter { $0 != "-" }.prefix(16), radix: 16) == nodeID()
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
