internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleSQLService
internal import NIOCore

/// The messages from and to a client that has logged in. One task uses it.
final class ClientConnection {
    let login: Login
    let backend: SessionBackend
    /// Why the session gets no further messages, unless its client has ended it.
    private(set) var failure: WireError?
    private let stream: FrameStream
    private let entry: OpenSessions.Entry
    private let credentials: ClientCredentials?
    private let messageByteCountMax: Int
    private var isBetweenRequests: Bool = true
    private var isTerminated: Bool = false

    init(
        _ stream: FrameStream, login: Login, entry: OpenSessions.Entry, backend: SessionBackend,
        credentials: ClientCredentials?
    ) {
        self.stream = stream
        self.login = login
        self.entry = entry
        self.backend = backend
        self.credentials = credentials
        messageByteCountMax = stream.socket.guest.configuration.messageByteCountMax
    }

    /// The messages that are not sent yet.
    var output: ByteBuffer {
        get { stream.output }
        // A setter would copy the buffer for each change.
        _modify { yield &stream.output }
    }

    /// Whether a small output stays unsent while the next message is awaited.
    var holdsOutput: Bool {
        get { stream.holdsOutput }
        set { stream.holdsOutput = newValue }
    }

    /// Has large messages reserve their memory. The session releases it when it has answered them.
    func chargeMessages(to memory: StatementMemory) { stream.memory = memory }

    /// Whether the next message has arrived, and is a `Sync`.
    var isSyncNext: Bool { stream.decoder.isSyncNext }

    /// Returns nil once the client has left, or the node stops. Flushes before it waits, unless the output is held.
    func next() async throws -> FrontendMessage? {
        guard failure == nil, !isTerminated else { return nil }
        do {
            let frame = try await stream.next(byteCountMax: messageByteCountMax)
            switch stream.socket.phase {
            case .closed: throw FrameStream.closed
            case .stopping where isBetweenRequests: throw stream.socket.stopReason
            case .open, .stopping: break
            }
            let message = try MessageDecoder.decode(frame)
            switch message {
            case nil: isTerminated = true
            case .sync, .query: isBetweenRequests = true
            default: isBetweenRequests = false
            }
            return message
        } catch let error as WireError {
            failure = error
            return nil
        }
    }

    /// Sends the output, and waits while the client is slow to read.
    func flush() async throws { try await stream.flush() }

    /// Lets some requests bypass the session until it receives another message. It must be idle, outside a transaction.
    func offer(_ lookups: PreparedLookups) { stream.offer(lookups) }

    /// Tests, at any later time, whether the last result of `identity()` still holds.
    var isIdentityCurrent: @Sendable () -> Bool {
        guard let credentials else { return { true } }
        return credentials.isCurrent
    }

    /// Whether the client sends no further message within a few milliseconds. Flushes before it waits.
    func pauses() async -> Bool { await stream.pauses() }

    /// The client's current permissions; nil without authentication. Throws if its credentials were revoked.
    func identity() async throws -> SQLIdentity? { try await credentials?.identity() }

    /// Sets what any thread calls for a cancel request, or when the connection breaks.
    func onInterrupt(_ interrupt: @escaping @Sendable () -> Void) { entry.setInterrupt(interrupt) }
}

/// What a client has sent at startup, and the key that identifies its connection.
struct Login: Sendable {
    let user: String
    let database: String
    /// The other parameters, including `options`.
    let parameters: [(name: String, value: String)]
    let address: SocketAddress?
    let processID: Int32

    /// A client that names a database other than a default one may expect separate tables.
    var notice: WireError? {
        guard !["marble", "postgres", user].contains(database) else { return nil }
        return WireError(
            .successful,
            "the cluster has only one database, so \"\(database)\" has the same tables as any other name; use schemas to separate tables"
        )
    }
}
