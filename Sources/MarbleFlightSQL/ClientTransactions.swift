internal import Foundation
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Associates the calls of a Flight SQL client with the transaction that it has begun.
///
/// A session is identified by a cookie, as Flight SQL specifies. While a transaction begun by `BEGIN` is open, the cookie also
/// names the transaction. A node that doesn't have it, because it has restarted or is another node, then refuses the session's
/// statements instead of committing them one by one. A client without cookies is identified by its connection, and its
/// `SessionMark` names the transaction.
final class ClientTransactions: Sendable {
    /// Who makes a call.
    struct Caller: Sendable {
        /// The session's ID: from the cookie or the mark, or new.
        let id: String
        /// Whether the request had the cookie.
        let hasCookie: Bool
        /// The transaction that the cookie names.
        let cookieTransaction: String?
        /// Nil unless the connection is this client's alone.
        let connection: FlightServerConnection?
        /// Whether it is ADBC's driver, whose connection has one transaction at a time. The driver doesn't name that transaction
        /// in an ingestion, nor in a statement that it prepared before autocommit was disabled.
        let isADBC: Bool
        let identity: FlightIdentity?
        let mark: SessionMark

        init(_ context: FlightCallContext) {
            let parts = Self.cookie(in: context.metadata) ?? []
            identity = context.identity
            hasCookie = !parts.isEmpty
            isADBC = AuthorizationMark.isOfADBC(context.metadata)
            mark = SessionMark(context.metadata)
            id = parts.first ?? mark.clientID ?? RandomID.make()
            cookieTransaction = parts.dropFirst().first
            let isProxied = ClientTransactions.proxyHeaders.contains {
                context.metadata.first($0) != nil
            }
            connection = isProxied ? nil : context.connection
        }

        /// The session's ID, followed by its transaction's name if it has one.
        private static func cookie(in metadata: FlightMetadata) -> [String]? {
            for value in metadata.cookies(named: ClientTransactions.cookieName) {
                let parts = value.split(separator: ".").map(String.init)
                if (1...2).contains(parts.count), parts.allSatisfy({ UUID(uuidString: $0) != nil })
                {
                    return parts
                }
            }
            return nil
        }

        /// Nil if the client can't be told from others.
        var client: SQLClient? { hasCookie ? .id(id) : connection.map { .connection($0) } }

        /// How later calls may identify the client. One that has sent no cookie yet may return the one that it receives now.
        var owners: [SQLClient] {
            hasCookie ? [.id(id)] : [.id(id)] + (client.map { [$0] } ?? [])
        }
    }

    private struct State {
        /// The connections of clients without cookies that have sent `BEGIN`, with the transaction until the client ends it. A
        /// transaction that has expired stays here, so that its statements are refused.
        var connections: [FlightServerConnection: String?] = [:]
        /// Transactions that their clients have ended recently. A client may have missed the response that updates its cookie.
        var ended = RecentNames()
        /// The clients whose last `COMMIT` has failed, the oldest first.
        var failedCommits: [SQLClient] = []
        /// The transactions that weren't open here when their clients ended them, the oldest first.
        var abandoned: [(callerID: String, name: String)] = []
    }

    private static let cookieName = "arrow_flight_session_id"
    /// By default, Envoy adds only `x-forwarded-proto`.
    private static let proxyHeaders = ["forwarded", "x-forwarded-for", "x-forwarded-proto", "via"]
    /// A connection has one transaction at a time.
    private static let holder: String = "transaction"
    private static let failedCommitCountMax = 256
    private static let abandonedCountMax: Int = 256
    static let cookieRemedy =
        "enable cookies in the driver (ADBC: adbc.flight.sql.rpc.with_cookie_middleware=true)"

    let all: SQLTransactions
    private let holds: ConnectionHolds
    private let state = NIOLockedValueBox(State())

    init(_ transactions: SQLTransactions, holds: ConnectionHolds) {
        (all, self.holds) = (transactions, holds)
    }

    /// The transaction that the caller has begun with `BEGIN` and hasn't ended. It may no longer be open.
    func transaction(of caller: Caller) -> String? {
        guard caller.hasCookie else {
            guard let connection = caller.connection else { return nil }
            // What this connection has done is more recent than the mark.
            let own: String?? = state.withLockedValue { $0.connections[connection] }
            if let own { return own }
            return unlessEnded(caller.mark.transaction)
        }
        if let open = all.newest(.session, of: .id(caller.id)) {
            // The client keeps cookies, so the transaction doesn't depend on its connection.
            unbind(open, from: caller.connection)
            return open
        }
        return unlessEnded(caller.cookieTransaction)
    }

    private func unlessEnded(_ name: String?) -> String? {
        guard let name else { return nil }
        return state.withLockedValue { $0.ended.contains(name) } ? nil : name
    }

    /// The transaction of an ADBC connection. Other clients may have several, and work outside of them meanwhile.
    ///
    /// One that is no longer open is returned only if changes were lost with it.
    func driverTransaction(of caller: Caller) -> String? {
        guard caller.isADBC, let client = caller.client else { return nil }
        return all.newest(.named, of: client) ?? unlessEnded(caller.mark.driverTransaction)
            ?? all.newest(.named, of: .id(caller.id))
    }

    /// Notes that ADBC's driver has named a transaction, which it may have begun before it reconnected.
    func associate(_ name: String?, with caller: Caller) {
        guard let name, caller.isADBC, !caller.hasCookie, let connection = caller.connection else {
            return
        }
        all.move(name, to: connection, of: caller.identity)
    }

    /// Sets the cookie if the caller's isn't current.
    func setCookie(of caller: Caller, in context: FlightCallContext) {
        let current = transaction(of: caller)
        guard !caller.hasCookie || current != caller.cookieTransaction else { return }
        // Several clients may share a connection. Only the one that has begun the transaction gets its name.
        let own = caller.hasCookie ? current : all.newest(.session, of: .id(caller.id))
        let value = caller.id + (own.map { ".\($0)" } ?? "")
        context.addResponseHeader("set-cookie", "\(Self.cookieName)=\(value)")
    }

    /// `BEGIN`.
    func begin(_ mode: SQLTransactionMode, by caller: Caller, in session: SQLSession) throws
        -> String
    {
        guard caller.client != nil else {
            throw FlightError(
                .failedPrecondition,
                "BEGIN needs a session, and behind a proxy the connection doesn't identify the client; \(Self.cookieRemedy)"
            )
        }
        if let current = transaction(of: caller) {
            guard !all.isOpen(current) else {
                throw FlightError(.failedPrecondition, "the connection has a transaction already")
            }
            forget(current, of: caller)
        }
        let name = try session.begin(mode, owners: caller.owners, .session)
        guard !caller.hasCookie, let connection = caller.connection else { return name }
        let isKnown = state.withLockedValue {
            $0.connections.updateValue(name, forKey: connection) != nil
        }
        holds.hold(connection, for: Self.holder)
        guard !isKnown else { return name }
        connection.whenClosed { [self] in
            _ = state.withLockedValue { $0.connections.removeValue(forKey: connection) }
            holds.release(connection, for: Self.holder)
        }
        return name
    }

    /// Notes that the caller has ended its transaction: its next statements are outside of one.
    func forget(_ name: String, of caller: Caller) {
        unbind(name, from: caller.connection)
        // The name comes from the client, and goes into a header.
        let isAbandoned = !all.isOpen(name) && UUID(uuidString: name) != nil
        state.withLockedValue { state in
            state.ended.insert(name)
            guard isAbandoned else { return }
            state.abandoned =
                state.abandoned.suffix(Self.abandonedCountMax - 1) + [(caller.id, name)]
        }
    }

    /// The last transaction that the caller has ended although this node didn't have it.
    func lastAbandoned(by caller: Caller) -> String? {
        state.withLockedValue { state in state.abandoned.last { $0.callerID == caller.id }?.name }
    }

    /// Rolls back what the caller has ended on other nodes, so that its statements don't join a transaction that never commits.
    func endAbandoned(by caller: Caller) {
        for name in caller.mark.abandoned where all.isOpen(name) {
            guard (try? all.checkUser(of: name, caller.identity)) != nil else { continue }
            forget(name, of: caller)
            all.end(name)
        }
    }

    func noteFailedCommit(of caller: Caller) {
        guard let client = caller.client else { return }
        state.withLockedValue { state in
            state.failedCommits.removeAll { $0 == client }
            state.failedCommits =
                state.failedCommits.suffix(Self.failedCommitCountMax - 1) + [client]
        }
    }

    /// Whether a `COMMIT` of the caller has failed since the last call.
    func takeFailedCommit(of caller: Caller) -> Bool {
        state.withLockedValue { state in
            guard let client = caller.client,
                let position = state.failedCommits.firstIndex(of: client)
            else { return false }
            state.failedCommits.remove(at: position)
            return true
        }
    }

    private func unbind(_ name: String, from connection: FlightServerConnection?) {
        guard let connection else { return }
        let wasBound = state.withLockedValue { state in
            guard state.connections[connection] == name else { return false }
            state.connections.updateValue(nil, forKey: connection)
            return true
        }
        if wasBound { holds.release(connection, for: Self.holder) }
    }

    /// The transaction of a statement that was prepared in the driver's transaction `name`. Drivers reuse such a statement in
    /// their later transactions without naming them. It never runs outside of one.
    func transaction(ofStatementPreparedIn name: String, by caller: Caller) throws(FlightError)
        -> String
    {
        associate(name, with: caller)
        if all.isOpen(name) { return name }
        guard let client = caller.client else {
            throw FlightError(
                .notFound,
                "the transaction in which the statement was prepared isn't open, and behind a proxy the connection doesn't identify the client's next one; prepare the statement again, or \(Self.cookieRemedy)",
                reason: .transactionNotFound)
        }
        guard let successor = all.newest(.named, of: client) ?? transaction(of: caller)
        else {
            throw FlightError(
                .notFound,
                "the transaction in which the statement was prepared isn't open, and the client has begun no other; roll back, or prepare the statement again to run it outside a transaction",
                reason: .transactionNotFound)
        }
        return successor
    }

    /// Makes the caller the owner of all its transactions, so that `CloseSession` rolls them back.
    func prepareToClose(_ caller: Caller) {
        associate(caller.mark.transaction, with: caller)
        associate(caller.mark.driverTransaction, with: caller)
        if let name = transaction(of: caller) { forget(name, of: caller) }
    }
}
