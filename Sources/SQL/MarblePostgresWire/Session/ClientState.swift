internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOCore

/// What a connection keeps between its statements, other than its transaction.
final class ClientState {
    let connection: ClientConnection
    let services: WireServices
    let caller: WireCaller
    let interruptions: Interruptions
    /// That of the message which is being received or answered.
    let memory: StatementMemory
    var settings: SessionSettings {
        didSet { caller.show(CatalogPrelude(settings: settings, activity: services.activity)) }
    }
    var statements: NamedObjects<WireStatement> = NamedObjects()
    var portals: NamedObjects<Portal> = NamedObjects()
    private(set) var lastPortalNumber: Int = 0
    /// Has the permissions and settings of its last renewal.
    private(set) var session: SQLSession

    init(_ connection: ClientConnection, _ services: WireServices) async throws {
        self.connection = connection
        self.services = services
        interruptions = connection.backend.interruptions
        settings = try SessionSettings(connection.login, services: services)
        caller = WireCaller(
            address: connection.login.address,
            dialect: .postgresSpellings(
                CatalogLibrary.vocabulary, database: connection.login.database),
            sessions: services.sql.resources.nameSessions)
        caller.identity = try await connection.identity()
        session = SQLSession(services.sql, caller: caller)
        memory = StatementMemory { [share = session.host.memory] in
            share.reservation(for: .statement)
        }
        caller.memory = memory
        connection.chargeMessages(to: memory)
    }

    @discardableResult
    func renewSession() -> SQLSession {
        session = SQLSession(services.sql, caller: caller)
        return session
    }

    /// Throws if the client's credentials were revoked.
    func authenticate() async throws {
        caller.identity = try await connection.identity()
        renewSession()
    }

    /// Throws if a grant that a portal needs was revoked after it started. A subscription checks that itself.
    func checkAccess(to portal: Portal) throws {
        let source: Portal = (portal.rows as? CursorRows)?.cursor ?? portal
        if let result = source.result { try session.checkAccess(to: result) }
    }

    func add(_ portal: Portal, as name: String) throws {
        lastPortalNumber += 1
        portal.number = lastPortalNumber
        if name.isEmpty { portals.remove(name) }
        try portals.add(portal, as: name, reservation: reserve(portal, as: name))
    }

    /// Grows the statement's memory. A cancel request or a timeout ends the wait.
    func waitForMemory(_ hold: (StatementMemory) async throws -> Void) async throws {
        try await interruptions.reading { try await hold(memory) }
    }

    /// Moves the memory of a new statement or portal from the current message to a reservation of its own. A small one without a
    /// name needs none.
    func reserve(_ object: some NamedObject, as name: String) throws -> MemoryReservation? {
        let byteCount = object.memoryByteCount + name.utf8.count
        if byteCount > StatementMemory.freeByteCount {
            try memory.holdNow(byteCount, for: \.covered)
        } else if name.isEmpty {
            return nil
        }
        return try session.host.memory.reserve(byteCount, for: .connection)
    }

    /// Throws for a named portal if too many have unread rows.
    func checkRoom(toRun portal: Portal) throws(WireError) {
        let (named, limit) = (portals.named.values, Portal.runningCountMax)
        guard named.count > limit, named.contains(where: { $0 === portal }),
            named.count(where: \.isRunning) >= limit
        else { return }
        throw WireError(
            .programLimitExceeded,
            "a connection is limited to \(limit) cursors with unread rows; close some of them")
    }

    func notify(_ notice: WireError, as severity: Severity = .warning) {
        if settings.shows(severity) { connection.output.write(notice, as: severity) }
    }

    func context(in transaction: String?) -> StatementContext {
        StatementContext(session: session, transaction: transaction, client: self)
    }

}
