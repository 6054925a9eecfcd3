internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The client of one connection, whose session lasts as long as the connection.
final class WireCaller: SQLCaller {
    private struct State {
        var identity: SQLIdentity?
        var token: String?
        var memory: StatementMemory?
        var prelude: CatalogPrelude?
    }

    let address: SocketAddress?
    let dialect: SQLDialect
    private let sessions: NameSessions
    private let state: NIOLockedValueBox<State> = NIOLockedValueBox(State())

    init(address: SocketAddress?, dialect: SQLDialect, sessions: NameSessions) {
        (self.address, self.dialect, self.sessions) = (address, dialect, sessions)
    }

    var identity: SQLIdentity? {
        get { state.withLockedValue { $0.identity } }
        set { state.withLockedValue { $0.identity = newValue } }
    }

    var memory: StatementMemory? {
        get { state.withLockedValue { $0.memory } }
        set { state.withLockedValue { $0.memory = newValue } }
    }

    private var token: String? { state.withLockedValue { $0.token } }

    var hasExactResults: Bool { true }
    var hasPostgresMeaning: Bool {
        state.withLockedValue { $0.prelude?.settings.hasPostgresMeaning == true }
    }
    var session: NameSession? { token.flatMap { sessions.use($0, by: user) } }
    var hasLostSession: Bool { token != nil && session == nil }

    var prelude: (any SQLPrelude)? { state.withLockedValue { $0.prelude } }

    /// Sets the state of the connection that the caller's queries read.
    func show(_ prelude: CatalogPrelude) {
        state.withLockedValue { $0.prelude = prelude }
    }

    func openSession() throws -> NameSession {
        try checkSession(isSettingUp: true, isQualified: false)
        let session = try sessions.open(for: .connection(self), user: user, isLimited: false)
        state.withLockedValue { $0.token = session.token }
        return session
    }

    func checkSession(isSettingUp: Bool, isQualified: Bool) throws {
        guard hasLostSession else { return }
        throw WireError(
            .connectionFailure,
            "the session's temporary tables have expired, because the node couldn't reach its cluster; open a new connection"
        )
    }

    /// Drops the temporary objects, and the settings that the SQL service knows.
    func endSession() {
        if let token = state.withLockedValue({ $0.token.take() }) { sessions.end(token: token) }
    }
}
