import NIOConcurrencyHelpers
package import NIOCore

/// Joins the subflows that a node accepts into streams, and hands each stream to the node's server as a channel.
///
/// A session exists only while it has a subflow, so the server's connection limit also limits the sessions.
package final class MultipathAcceptor: Sendable {
    /// The server that uses the streams.
    package struct Server: Sendable {
        /// Adds the handlers to a new stream's channel, or closes the channel.
        let accept: @Sendable (any Channel) throws -> Void
        /// Whether the client of a channel has authenticated as a node, or doesn't have to. Called on the channel's event loop.
        let isAuthenticated: @Sendable (any Channel) -> Bool

        /// Creates a server from its operations.
        package init(
            accept: @escaping @Sendable (any Channel) throws -> Void,
            isAuthenticated: @escaping @Sendable (any Channel) -> Bool
        ) {
            self.accept = accept
            self.isAuthenticated = isAuthenticated
        }
    }

    fileprivate let server: Server
    fileprivate let alarm: PathAlarm
    fileprivate let handshakeTimeout: TimeAmount
    fileprivate let sessions = NIOLockedValueBox<[SubflowRequest.Token: AcceptedSession]>([:])
    private let node: UInt64

    /// - Parameters:
    ///   - endpoint: The node's endpoint, as its greeting states it.
    ///   - handshakeTimeout: The time allowed for a subflow's request, and again for its first frame.
    package init(
        endpoint: String, server: Server, alarm: PathAlarm, handshakeTimeout: TimeAmount
    ) {
        node = SubflowRequest.hash(ofEndpoint: endpoint)
        self.server = server
        self.alarm = alarm
        self.handshakeTimeout = handshakeTimeout
    }

    /// Adds a subflow's handler to a connection, which then receives the connection's bytes from the first one. Call it on the
    /// channel's event loop.
    package func accept(_ channel: any Channel) throws {
        let subflow = Subflow(
            channel, handshakeByteCount: SubflowRequest.byteCount, timeout: handshakeTimeout
        ) { subflow, result in
            guard let request = (try? result.get()).flatMap(SubflowRequest.init(decoding:)) else {
                return subflow.close()
            }
            self.join(subflow, request)
        }
        try channel.pipeline.syncOperations.addHandler(subflow)
    }

    private func join(_ subflow: Subflow, _ request: SubflowRequest) {
        guard request.node == node else { return subflow.refuse(.wrongNode) }
        let session = sessions.withLockedValue { sessions in
            if request.instance == 0, sessions[request.token] == nil {
                sessions[request.token] = AcceptedSession(
                    request.token, acceptor: self, eventLoop: subflow.channel.eventLoop)
            }
            return sessions[request.token]
        }
        guard let session, [0, session.instance].contains(request.instance) else {
            return subflow.refuse(.unknownSession)
        }
        subflow.forward(to: session, on: session.eventLoop)
        session.eventLoop.run { session.offer(subflow, request) }
    }
}

extension Subflow {
    fileprivate func refuse(_ status: SubflowReply.Status) {
        send(SubflowReply(status: status).encoded)
        close()
    }
}

/// The accepting end of a session.
///
/// A subflow is a candidate until its first frame arrives. The dialing end may have given it up, and then it must not replace
/// a working subflow.
private final class AcceptedSession: MultipathSession, SubflowReceiver, @unchecked Sendable {
    // Sendable because references travel to the event loop; all mutable state is used there.

    private struct Candidate {
        let subflow: Subflow
        let repliedAt: NIODeadline
        let timeout: Scheduled<Void>
    }

    let eventLoop: any EventLoop
    let instance = UInt64.random(in: 1 ... .max)
    private let token: SubflowRequest.Token
    private let acceptor: MultipathAcceptor
    /// At most one per path.
    private var candidates: [Int: Candidate] = [:]
    private var lastAttempts: [Int: UInt32] = [:]
    private var stream: MultipathStream?
    private var channel: ByteStreamChannel?
    private var isFinished = false

    init(_ token: SubflowRequest.Token, acceptor: MultipathAcceptor, eventLoop: any EventLoop) {
        self.token = token
        self.acceptor = acceptor
        self.eventLoop = eventLoop
    }

    func offer(_ subflow: Subflow, _ request: SubflowRequest) {
        guard !isFinished else { return subflow.refuse(.unknownSession) }
        if let last = lastAttempts[request.path], request.attempt <= last { return subflow.close() }
        lastAttempts[request.path] = request.attempt
        let candidate = Candidate(
            subflow: subflow, repliedAt: .now(),
            timeout: eventLoop.scheduleTask(in: acceptor.handshakeTimeout) { subflow.close() })
        if let replaced = candidates.updateValue(candidate, forKey: request.path) {
            replaced.timeout.cancel()
            replaced.subflow.close()
        }
        subflow.send(SubflowReply(status: .accepted, instance: instance).encoded)
    }

    private func takeCandidate(_ subflow: Subflow) -> (path: Int, repliedAt: NIODeadline)? {
        guard let (path, candidate) = candidates.first(where: { $1.subflow === subflow }) else {
            return nil
        }
        candidates[path] = nil
        candidate.timeout.cancel()
        return (path, candidate.repliedAt)
    }

    func subflow(_ subflow: Subflow, received bytes: ByteBuffer) {
        if let (path, repliedAt) = takeCandidate(subflow) {
            let stream =
                stream
                ?? MultipathStream(
                    localAddress: subflow.channel.localAddress,
                    remoteAddress: subflow.channel.remoteAddress, session: self,
                    alarm: acceptor.alarm, eventLoop: eventLoop)
            self.stream = stream
            stream.attach(subflow, path: path, roundTrip: .now() - repliedAt)?.close()
            if channel == nil {
                channel = ByteStreamChannel(stream, eventLoop: eventLoop)
                // A failure closes the channel, and with it the session.
                try? channel?.activate(acceptor.server.accept)
            }
        }
        stream?.subflow(subflow, received: bytes)
    }

    func subflowReadComplete(_ subflow: Subflow) { stream?.subflowReadComplete(subflow) }

    func subflowClosed(_ subflow: Subflow) {
        _ = takeCandidate(subflow)
        if let stream {
            stream.subflowClosed(subflow)
        } else if candidates.isEmpty {
            streamFinished()
        }
    }

    var isTrusted: Bool { channel.map(acceptor.server.isAuthenticated) ?? false }

    func streamTicked(now: NIODeadline) {}

    func streamFinished() {
        guard !isFinished else { return }
        isFinished = true
        acceptor.sessions.withLockedValue { $0[token] = nil }
        for candidate in candidates.values {
            candidate.timeout.cancel()
            candidate.subflow.close()
        }
        (candidates, stream, channel) = ([:], nil, nil)
    }
}
