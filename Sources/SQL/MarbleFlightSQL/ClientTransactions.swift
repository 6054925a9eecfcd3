internal import MarbleFlight
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOConcurrencyHelpers

/// Associates the calls of a Flight SQL client with the transaction that it has begun.
///
/// A session is identified by a cookie, as Flight SQL specifies. While a transaction begun by `BEGIN` is open, the cookie also
/// names the transaction. A node that doesn't have it, because it has restarted or is another node, then refuses the session's
/// statements instead of committing them one by one. A client without cookies is identified by its connection, and its
/// `SessionMark` names the transaction.
final class ClientTransactions: Sendable {
    private typealias Begun = (name: String, hold: ConnectionHolds.Hold)

    static let cookieRemedy =
        "enable cookies in the driver (ADBC: adbc.flight.sql.rpc.with_cookie_middleware=true)"

    let all: SQLTransactions
    private let holds: ConnectionHolds
    /// The connections of clients without cookies that have sent `BEGIN`, with the transaction until the client ends it. A
    /// transaction that has expired stays here, so that its statements are refused.
    private let connections: NIOLockedValueBox<[FlightServerConnection: Begun?]> = .init([:])
    /// Transactions that their clients have ended recently. A client may have missed the response that updates its cookie.
    private let ended: RecentValues<String, Void> = RecentValues(countMax: 10_000)
    /// The clients whose last `COMMIT` has failed.
    let failedCommits: RecentValues<SQLClient, Void> = RecentValues(countMax: 256)
    /// By the caller's ID: the last transaction that it has ended although this node didn't have it.
    let abandoned: RecentValues<String, String> = RecentValues(countMax: 256)

    init(_ transactions: SQLTransactions, holds: ConnectionHolds) {
        (all, self.holds) = (transactions, holds)
    }

    /// The transaction that the caller has begun with `BEGIN` and hasn't ended. It may no longer be open.
    func transaction(of caller: CallOrigin) -> String? {
        guard caller.hasCookie else {
            guard let connection = caller.connection else { return nil }
            // What this connection has done is more recent than the mark.
            if let own = connections.withLockedValue({ $0[connection] }) { return own?.name }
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
        name.flatMap { ended[$0] == nil ? $0 : nil }
    }

    /// The transaction of an ADBC connection. Other clients may have several, and work outside of them meanwhile.
    ///
    /// One that is no longer open is returned only if changes were lost with it.
    func driverTransaction(of caller: CallOrigin) -> String? {
        guard caller.isADBC, let client = caller.client else { return nil }
        return all.newest(.named, of: client) ?? unlessEnded(caller.mark.driverTransaction)
            ?? all.newest(.named, of: .id(caller.id))
    }

    /// Notes that ADBC's driver has named a transaction, which it may have begun before it reconnected.
    func associate(_ name: String?, with caller: CallOrigin) {
        guard let name, caller.isADBC, !caller.hasCookie, let connection = caller.connection else {
            return
        }
        all.move(name, to: connection, of: caller.user)
    }

    /// Sets the cookie if the caller's isn't current.
    func setCookie(of caller: CallOrigin) {
        let current = transaction(of: caller)
        guard !caller.hasCookie || current != caller.cookieTransaction else { return }
        // Several clients may share a connection. Only the one that has begun the transaction gets its name.
        let own = caller.hasCookie ? current : all.newest(.session, of: .id(caller.id))
        let value = caller.id + (own.map { ".\($0)" } ?? "")
        caller.context.setCookie(CallOrigin.clientCookie, to: value)
    }

    /// `BEGIN`.
    func begin(_ mode: SQLTransactionMode, by caller: CallOrigin, in session: SQLSession) throws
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
        let begun = (name, ConnectionHolds.Hold(connection, in: holds))
        if connections.withLockedValue({ $0.updateValue(begun, forKey: connection) == nil }) {
            connection.whenClosed { [self] in
                connections.withLockedValue { _ = $0.removeValue(forKey: connection) }
            }
        }
        return name
    }

    /// Notes that the caller has ended its transaction: its next statements are outside of one.
    func forget(_ name: String, of caller: CallOrigin) {
        unbind(name, from: caller.connection)
        ended.set((), for: name)
        // The name comes from the client, and goes into a header.
        if !all.isOpen(name), RandomID.isValid(name) { abandoned.set(name, for: caller.id) }
    }

    /// Rolls back what the caller has ended on other nodes, so that its statements don't join a transaction that never commits.
    func endAbandoned(by caller: CallOrigin) {
        for name in caller.mark.abandoned where all.isOpen(name) {
            guard (try? all.checkUser(of: name, caller.context.identity)) != nil else { continue }
            forget(name, of: caller)
            all.end(name)
        }
    }

    private func unbind(_ name: String, from connection: FlightServerConnection?) {
        guard let connection else { return }
        connections.withLockedValue {
            if $0[connection]??.name == name { $0.updateValue(nil, forKey: connection) }
        }
    }

    /// The transaction of a statement that was prepared in the driver's transaction `name`. Drivers reuse such a statement in
    /// their later transactions without naming them. It never runs outside of one.
    func transaction(ofStatementPreparedIn name: String, by caller: CallOrigin) throws(FlightError)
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
    func prepareToClose(_ caller: CallOrigin) {
        associate(caller.mark.transaction, with: caller)
        associate(caller.mark.driverTransaction, with: caller)
        if let name = transaction(of: caller) { forget(name, of: caller) }
    }
}
