package import CoreMetrics
internal import Logging
package import MarbleFlight
internal import MarblePostgresValues
internal import MarbleSQLService
internal import NIOConcurrencyHelpers
package import NIOCore

/// Serves PostgreSQL's clients on a Flight server's port. Each connection has one task.
package final class PostgresServer: Sendable {
    private let isEnabled: Bool
    private let services: WireServices
    private let refusal: @Sendable () async -> String?
    private let sessions: OpenSessions
    private let queues: NIOLockedValueBox<[ObjectIdentifier: LookupQueue]> = NIOLockedValueBox([:])
    private let isStarted: NIOLockedValueBox<Bool> = NIOLockedValueBox(false)

    /// - Parameter refusal: Why the node runs no SQL, if so. Only authenticated clients are told.
    package init(
        isEnabled: Bool, services: WireServices, metrics: any MetricsFactory,
        refusal: @escaping @Sendable () async -> String?
    ) {
        self.isEnabled = isEnabled
        self.services = services
        self.refusal = refusal
        sessions = OpenSessions(metrics: metrics)
    }

    /// A connection begins with the length of a short message, in four bytes.
    package var guest: GuestProtocol {
        GuestProtocol(preface: [0, 0], alpnName: "postgresql") { [weak self] guest in
            // The Raft transport keeps this closure, and the services keep the Raft server.
            guard let self else { throw FrameStream.stopping }
            let socket = try ClientSocket(
                guest, queue: queue(on: guest.channel.eventLoop), logger: services.logger)
            Task { await self.serve(socket) }
        }
    }

    /// Lets clients log in from now on.
    package func start() { isStarted.withLockedValue { $0 = true } }

    /// The connections whose clients aren't reading their results, and for how long.
    package var blocked: [(channel: any Channel, time: Duration)] {
        sessions.sockets.compactMap { socket in
            socket.blockedSince.map { (socket.guest.channel, Duration(NIODeadline.now() - $0)) }
        }
    }

    private func queue(on eventLoop: any EventLoop) -> LookupQueue {
        queues.withLockedValue { queues in
            let key = ObjectIdentifier(eventLoop)
            let queue = queues[key] ?? LookupQueue(services.sql, on: eventLoop)
            queues[key] = queue
            return queue
        }
    }

    private func serve(_ socket: ClientSocket) async {
        let stream = FrameStream(socket)
        // An overloaded node can take long for its own steps, which must not fail the login.
        let timeout = socket.close(afterWaiting: socket.guest.configuration.handshakeTimeout)
        defer {
            timeout.cancel()
            socket.close(after: stream.output)
        }
        do {
            guard let request = try await negotiate(stream) else { return }
            let credentials = try await admit(request, stream)
            timeout.cancel()
            try await runSession(request, credentials, stream)
        } catch {
            let error = error as? WireError ?? FrameStream.closed
            socket.guest.handshakeFailed()
            services.logger.debug(
                "connection closed before its login",
                metadata: [
                    "peer": "\(socket.address?.description ?? "unknown")",
                    "reason": "\(error.message)",
                ])
            stream.output.write(error, as: .fatal)
        }
    }

    /// Answers requests for encryption. Returns nil after a cancel request, which most clients send without TLS.
    private func negotiate(_ stream: FrameStream) async throws -> LoginRequest? {
        let socket = stream.socket
        var isEncrypted = try await socket.encryption().isOn
        // A client may request each kind of encryption once.
        for _ in 0..<3 {
            switch try await stream.nextStartup() {
            case .tlsRequest where !isEncrypted && socket.guest.configuration.tls != nil:
                guard stream.decoder.byteCount == 0, stream.output.readableBytes == 0,
                    try await socket.startTLS()
                else {
                    throw WireError(
                        .protocolViolation, "received unencrypted data after the request for TLS")
                }
                isEncrypted = true
            case .tlsRequest, .gssRequest:
                stream.output.writeString("N")
            case .cancel(let key):
                sessions.cancel(key)
                return nil
            case .login(let request):
                guard isEncrypted || socket.guest.admitsPlaintext() else {
                    throw WireError(
                        .invalidAuthorization,
                        "this node requires TLS; connect with sslmode=verify-full")
                }
                return request
            }
        }
        throw WireError(.protocolViolation, "too many requests for encryption")
    }

    /// Throws unless the client may have a session. Returns nil on a node without authentication.
    private func admit(_ request: LoginRequest, _ stream: FrameStream) async throws
        -> ClientCredentials?
    {
        guard isEnabled else {
            throw WireError(
                .featureNotSupported,
                "PostgreSQL's protocol is disabled on this node; use Arrow Flight, or set enable_postgres"
            )
        }
        guard isStarted.withLockedValue({ $0 }) else {
            throw WireError(
                .cannotConnectNow, "the node is starting; try again, or use another node")
        }
        let guest = stream.socket.guest
        request.writeNegotiation(to: &stream.output)
        var credentials: ClientCredentials?
        if let authentication = guest.authentication {
            credentials = try await ClientCredentials(
                of: request.user, on: stream, by: authentication)
        }
        let reserve = try await Self.reservedPlaces(for: request, credentials?.identity())
        do { try guest.checkLimit(operatorCountMax: reserve) } catch {
            throw WireError(.tooManyConnections, error.message)
        }
        if let reason = await refusal() { throw WireError(.cannotConnectNow, reason) }
        return credentials
    }

    /// How many operators may be connected beyond the limit, including this client.
    ///
    /// An application's pool may have an administrator's rights too, so some of the places are only for `psql`.
    private static func reservedPlaces(for request: LoginRequest, _ identity: SQLIdentity?) -> Int {
        let isInteractive = request.parameters.contains { $0 == ("application_name", "psql") }
        guard let identity else { return isInteractive ? 6 : 0 }
        guard identity.grants == nil, identity.role >= .admin else { return 0 }
        return isInteractive ? 6 : 3
    }

    private func runSession(
        _ request: LoginRequest, _ credentials: ClientCredentials?, _ stream: FrameStream
    ) async throws {
        // A token has a name of its own.
        let user = try await credentials?.identity().name ?? request.user
        let backend = SessionBackend(stream.socket, user: user)
        let backends = services.sql.resources.backends
        let listing = backends.add(backend, sessionAddress: stream.socket.address)
        defer { backends.remove(listing) }
        let entry = sessions.add(
            stream.socket, pid: backends.pid(ofAdded: listing),
            secretByteCount: request.secretByteCount)
        defer { sessions.remove(entry) }
        stream.output.writeMessage("R") { $0.writeInteger(UInt32(0)) }
        stream.output.writeMessage("K") { body in
            body.writeInteger(entry.key.processID)
            body.writeBytes(entry.key.secret)
        }
        let login = Login(
            user: user, database: request.database, parameters: request.parameters,
            address: stream.socket.address, processID: entry.key.processID)
        let connection = ClientConnection(
            stream, login: login, entry: entry, backend: backend, credentials: credentials)
        await MessageLoop.serve(connection, services)
        if let failure = connection.failure { stream.output.write(failure, as: .fatal) }
    }
}
