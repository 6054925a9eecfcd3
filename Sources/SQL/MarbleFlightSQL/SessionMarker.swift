internal import MarbleDB
internal import MarbleFlight
internal import MarbleReplication
internal import MarbleSQLService

/// Keeps a client's `SessionMark` current. A client may miss a response, so any later call corrects its mark.
struct SessionMarker: Sendable {
    let call: FlightCaller
    /// Whether this is the call with which ADBC's driver opens a connection.
    var isOpening: Bool = false

    private var caller: CallOrigin { call.origin }
    private var context: FlightCallContext { call.context }

    /// Nil unless the mark is an `AuthorizationMark`.
    private var stored: AuthorizationMark.Stored? {
        guard !caller.hasCookie,
            let stored = call.resources.unreadMarks.stored(by: caller, isOpening: isOpening)
        else { return nil }
        // Releases before 0.5.0 take a lone mark for a credential, and so reject a client with a certificate.
        let isRejectable = stored == .nothing && context.identity != nil
        return !isRejectable || call.resources.sql.host.database.membersHave(.sessionMarks)
            ? stored : nil
    }

    private var usesAuthorization: Bool { stored != nil }

    /// Whether a Flight SQL client is known to return a mark. Any other one may see the state of others on its connection.
    var isReturned: Bool { caller.hasCookie || caller.mark.clientID != nil || usesAuthorization }

    /// For a client with cookies, this must precede the first message of the response.
    func update(afterSuccess hasSucceeded: Bool) {
        // The report of the loss sets the mark.
        if case .lost(.unreported) = call.lookup { return }
        // The unread mark must remain, so that later statements fail too.
        if case .lost(.unread) = call.lookup { return }
        let transactions = call.resources.transactions
        var mark: SessionMark = caller.mark
        // Without a session, the mark stays as it is: the client has none, or has lost it.
        if let contents = call.resources.sessions.contents(of: caller) {
            (mark.hasNames, mark.hasSettings) = contents
            mark.isLossReported = false
        }
        mark.transaction =
            usesAuthorization || mark.clientID != nil ? transactions.transaction(of: caller) : nil
        mark.driverTransaction = transactions.driverTransaction(of: caller).flatMap {
            transactions.all.mayChangeRows($0) ? $0 : nil
        }
        if let name = transactions.abandoned[caller.id] { mark.abandon(name) }
        if usesAuthorization { mark.clientID = caller.id }
        send(mark, afterSuccess: hasSucceeded)
    }

    /// For a client that has closed its session.
    func clear() { send(SessionMark(), afterSuccess: true) }

    private func send(_ mark: SessionMark, afterSuccess hasSucceeded: Bool) {
        call.resources.unreadMarks.record(mark, for: caller)
        guard mark != caller.mark else { return }
        guard let stored else { return mark.setCookie(in: context) }
        if hasSucceeded { AuthorizationMark.set(mark.text, beside: stored, in: context) }
    }
}
