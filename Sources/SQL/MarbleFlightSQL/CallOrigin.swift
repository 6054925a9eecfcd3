internal import MarbleFlight
internal import MarbleSQLService

/// Who makes a call, as its headers and its connection show.
struct CallOrigin: Sendable {
    /// Has the session's ID, followed by its transaction's name if it has one.
    static let clientCookie: String = "arrow_flight_session_id"
    /// Has the token of a `NameSession`.
    static let sessionCookie: String = "marble_session"
    /// By default, Envoy adds only `x-forwarded-proto`.
    private static let proxyHeaders = ["forwarded", "x-forwarded-for", "x-forwarded-proto", "via"]

    let context: FlightCallContext
    /// The session's ID: from the cookie or the mark, or new.
    let id: String
    /// Whether the request had `clientCookie`.
    let hasCookie: Bool
    /// The transaction that the cookie names.
    let cookieTransaction: String?
    /// Nil unless the connection is this client's alone.
    let connection: FlightServerConnection?
    /// Whether it is ADBC's driver, whose connection has one transaction at a time. The driver doesn't name that transaction
    /// in an ingestion, nor in a statement that it prepared before autocommit was disabled.
    let isADBC: Bool
    let sessionToken: String?
    let mark: SessionMark

    init(_ context: FlightCallContext) {
        self.context = context
        let parts = context.metadata.cookies(named: Self.clientCookie)
            .map { $0.split(separator: ".").map(String.init) }
            .first { (1...2).contains($0.count) && $0.allSatisfy(RandomID.isValid) }
        hasCookie = parts != nil
        sessionToken = context.metadata.cookies(named: Self.sessionCookie).map(String.init).first(
            where: RandomID.isValid)
        isADBC = AuthorizationMark.isOfADBC(context.metadata)
        mark = SessionMark(context.metadata)
        id = parts?.first ?? mark.clientID ?? RandomID.make()
        cookieTransaction = parts?.dropFirst().first
        let isProxied = Self.proxyHeaders.contains { context.metadata.first($0) != nil }
        connection = isProxied ? nil : context.connection
    }

    var user: String? { context.identity?.name }

    /// Nil if the client can't be told from others.
    var client: SQLClient? { hasCookie ? .id(id) : connection.map { .connection($0) } }

    /// How later calls may identify the client. One that has sent no cookie yet may return the one that it receives now.
    var owners: [SQLClient] {
        hasCookie ? [.id(id)] : [.id(id)] + (client.map { [$0] } ?? [])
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

extension FlightCallContext {
    /// - Parameter value: nil removes the cookie.
    func setCookie(_ name: String, to value: String?) {
        addResponseHeader("set-cookie", "\(name)=\(value ?? "; Max-Age=0")")
    }
}
