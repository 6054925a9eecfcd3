import Dispatch
package import NIOCore
import NIOPosix

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// An address at which a peer accepts subflows.
package struct PathAddress: Hashable, Sendable, CustomStringConvertible {
    /// A host name or IP address.
    package let host: String
    /// The TCP port.
    package let port: Int

    /// Creates an address.
    package init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

/// A node that accepts multi-path streams.
package struct MultipathPeer: Equatable, Sendable {
    /// The node's endpoint, as its greeting states it.
    package let endpoint: String
    /// One address per path, starting with that of the endpoint.
    package let addresses: [PathAddress]

    /// Creates a peer with the first ``MultipathCore/pathCountMax`` of `addresses`.
    package init(endpoint: String, addresses: [PathAddress]) {
        self.endpoint = endpoint
        self.addresses = Array(addresses.prefix(MultipathCore.pathCountMax))
    }
}

/// The dialing end of a session. It opens a subflow on every path, and replaces the subflows of paths that are down.
package final class MultipathDialer: MultipathSession, @unchecked Sendable {
    // Sendable because references travel to the event loop; all mutable state is used there.

    private struct Path {
        var isDialing = false
        var dialedAt = NIODeadline.distantPast
        /// The subflow that waits for its reply.
        var pending: Subflow?
        /// Why the last attempt failed; `nil` if it succeeded.
        var failure: (any Error)?
    }

    /// A new connection finds a healed path within this time, whereas TCP's back-off on the old one grows to minutes.
    private static let redialInterval = TimeAmount.seconds(1)
    /// A replaced subflow stays open this long. If the other end saw it close first, it might end the stream.
    private static let replacedLifetime = TimeAmount.seconds(5)

    /// The name server may be reachable only over the path that has failed.
    private static let resolutionTimeout = TimeAmount.milliseconds(200)

    private let peer: MultipathPeer
    private let eventLoop: any EventLoop
    private let timeout: TimeAmount
    private let alarm: PathAlarm
    private let monitor: PathMonitor
    private let token = SubflowRequest.Token(
        high: .random(in: 0 ... .max), low: .random(in: 0 ... .max))
    private var instance: UInt64 = 0
    private var attempt: UInt32 = 0
    private var paths: [Path]
    /// The stream's remote address on whichever path it opens, because TLS accepts a certificate for that address.
    private var endpointAddress: SocketAddress?
    private var stream: MultipathStream?
    private var opening: (promise: EventLoopPromise<any Channel>, initialize: Initializer)?
    private var isFinished = false

    /// Adds the handlers to a stream's channel.
    package typealias Initializer = @Sendable (any Channel) throws -> Void

    /// Creates a dialer for one stream.
    ///
    /// - Parameter timeout: The time allowed for the first subflow.
    package init(
        to peer: MultipathPeer, timeout: TimeAmount, alarm: PathAlarm, monitor: PathMonitor,
        eventLoop: any EventLoop
    ) {
        self.peer = peer
        self.timeout = timeout
        self.alarm = alarm
        self.monitor = monitor
        self.eventLoop = eventLoop
        paths = peer.addresses.map { _ in Path() }
    }

    /// Opens the stream as soon as one path works. Call it once, on the event loop.
    ///
    /// The future fails with ``MultipathError/notSupported`` if the endpoint should be tried with plain TCP, and with
    /// "connection refused" only if every path refused the connection.
    package func connect(_ initialize: @escaping Initializer) -> EventLoopFuture<any Channel> {
        eventLoop.preconditionInEventLoop()
        let promise = eventLoop.makePromise(of: (any Channel).self)
        opening = (promise, initialize)
        for path in paths.indices { paths[path].isDialing = true }
        dial(0, timeout: timeout)
        resolveEndpoint().whenSuccess { [self] address in
            endpointAddress = address
            for path in paths.indices.dropFirst() where !isFinished { dial(path, timeout: timeout) }
        }
        // Leaves time for plain TCP if the further addresses of a reconfigured peer are silent.
        eventLoop.scheduleTask(in: timeout.scaled(by: 0.5)) {
            if self.isEndpointPlain { self.failOpening(MultipathError.notSupported) }
        }
        return promise.futureResult
    }

    /// The endpoint's IP address, or the unspecified address if its name can't be resolved in time.
    private func resolveEndpoint() -> EventLoopFuture<SocketAddress?> {
        let (host, port) = (peer.addresses[0].host, peer.addresses[0].port)
        if let address = try? SocketAddress(ipAddress: host, port: port) {
            return eventLoop.makeSucceededFuture(address)
        }
        let unspecified = try? SocketAddress(ipAddress: "0.0.0.0", port: port)
        let address = eventLoop.makePromise(of: SocketAddress?.self)
        eventLoop.scheduleTask(in: Self.resolutionTimeout) { address.succeed(unspecified) }
        // Not on NIO's thread pool, whose few threads do the node's file I/O.
        DispatchQueue.global().async {
            address.succeed((try? .makeAddressResolvingHost(host, port: port)) ?? unspecified)
        }
        return address.futureResult
    }

    // MARK: Subflows

    private func dial(_ path: Int, timeout: TimeAmount) {
        paths[path].isDialing = true
        paths[path].dialedAt = .now()
        ClientBootstrap(group: eventLoop)
            .connectTimeout(timeout)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(
                .recvAllocator,
                value: AdaptiveRecvByteBufferAllocator(
                    minimum: 2048, initial: 4096, maximum: 1 << 20)
            )
            .connect(host: peer.addresses[path].host, port: peer.addresses[path].port)
            .flatMapThrowing { try self.sendRequest(on: $0, path: path, timeout: timeout) }
            .whenFailure { self.dialFailed(path, $0) }
    }

    private func sendRequest(on channel: any Channel, path: Int, timeout: TimeAmount) throws {
        guard !isFinished else { return channel.close(promise: nil) }
        let sentAt = NIODeadline.now()
        let subflow = Subflow(
            channel, handshakeByteCount: SubflowReply.byteCount, timeout: timeout
        ) { subflow, result in
            self.paths[path].pending = nil
            do {
                try self.check(result.get())
                self.attach(subflow, path: path, roundTrip: .now() - sentAt)
            } catch {
                subflow.close()
                self.dialFailed(path, error)
            }
        }
        try channel.pipeline.syncOperations.addHandler(subflow)
        paths[path].pending = subflow
        attempt &+= 1
        let request = SubflowRequest(
            node: SubflowRequest.hash(ofEndpoint: peer.endpoint), token: token, instance: instance,
            path: path, attempt: attempt)
        subflow.send(request.encoded)
    }

    private func check(_ bytes: ByteBuffer) throws(MultipathError) {
        guard let reply = SubflowReply(decoding: bytes) else { throw .notSupported }
        guard reply.status != .wrongNode else { throw .wrongNode }
        // A delayed request can create the session again after it has ended. Continuing there would repeat requests.
        guard !isFinished, reply.status == .accepted, [0, reply.instance].contains(instance) else {
            stream?.fail(.unknownSession)
            throw .unknownSession
        }
        instance = reply.instance
    }

    private func attach(_ subflow: Subflow, path: Int, roundTrip: TimeAmount) {
        paths[path] = Path(dialedAt: paths[path].dialedAt)
        let stream =
            stream
            ?? MultipathStream(
                localAddress: subflow.channel.localAddress,
                remoteAddress: path == 0 ? subflow.channel.remoteAddress : endpointAddress,
                session: self, alarm: alarm, eventLoop: eventLoop)
        self.stream = stream
        subflow.forward(to: stream, on: eventLoop)
        if let replaced = stream.attach(subflow, path: path, roundTrip: roundTrip) {
            eventLoop.scheduleTask(in: Self.replacedLifetime) { replaced.close() }
        }
        report(now: .now())
        guard let (promise, initialize) = opening.take() else { return }
        let channel = ByteStreamChannel(stream, eventLoop: eventLoop)
        promise.completeWith(Result { try channel.activate(initialize) }.map { channel })
    }

    private func dialFailed(_ path: Int, _ error: any Error) {
        paths[path].isDialing = false
        paths[path].failure = error
        guard opening != nil, !paths.contains(where: \.isDialing) else { return }
        guard !isEndpointPlain else { return failOpening(MultipathError.notSupported) }
        // A refusal makes Raft conclude that the peer's process has exited, so one path's refusal isn't enough.
        let failures = paths.compactMap(\.failure)
        let failure = failures.first { Self.errorNumber(of: $0) != ECONNREFUSED } ?? failures[0]
        failOpening(
            failure as? MultipathError == .noResponse
                ? ChannelError.connectTimeout(timeout) : failure)
    }

    /// Whether something listens on the endpoint that doesn't accept this session.
    private var isEndpointPlain: Bool {
        [.notSupported, .wrongNode].contains(paths[0].failure as? MultipathError)
    }

    private func failOpening(_ error: any Error) {
        guard let opening = opening.take() else { return }
        streamFinished()
        opening.promise.fail(error)
    }

    private static func errorNumber(of error: any Error) -> CInt? {
        let cause = (error as? NIOConnectionError)?.connectionErrors.first?.error ?? error
        return (cause as? IOError)?.errnoCode
    }

    // MARK: MultipathSession

    /// This end has chosen the peer.
    var isTrusted: Bool { true }

    func streamTicked(now: NIODeadline) {
        guard let stream else { return }
        let roundTrip = paths.indices.compactMap { stream.core.roundTrip(of: $0) }.max() ?? .zero
        for path in paths.indices where !stream.core.isUp(path, now: now) {
            guard !paths[path].isDialing, now >= paths[path].dialedAt + Self.redialInterval else {
                continue
            }
            dial(path, timeout: Self.redialInterval + min(roundTrip * 2, Self.redialInterval))
        }
        report(now: now)
    }

    func streamFinished() {
        isFinished = true
        report(now: .now())
        stream = nil
        for path in paths { path.pending?.close() }
    }

    private func report(now: NIODeadline) {
        guard let stream else { return }
        let samples = paths.indices.map { path in
            PathMonitor.Sample(
                condition: condition(of: path, in: stream.core, now: now),
                traffic: stream.traffic[path], failoverCount: stream.core.failoverCounts[path])
        }
        monitor.record(samples, of: ObjectIdentifier(self), to: peer, isLast: isFinished)
    }

    private func condition(
        of path: Int, in core: borrowing MultipathCore, now: NIODeadline
    ) -> PathMonitor.Condition {
        if core.isUp(path, now: now), let roundTrip = core.roundTrip(of: path) {
            return .up(roundTrip: roundTrip)
        }
        guard let failure = paths[path].failure else {
            let isSilent = core.roundTrip(of: path) != nil
            return isSilent ? .down(reason: "\(MultipathError.noResponse)") : .connecting
        }
        return .down(reason: Self.reason(for: failure))
    }

    private static func reason(for error: any Error) -> String {
        switch (errorNumber(of: error), error) {
        case (ECONNREFUSED, _): "connection refused"
        case (ENETUNREACH, _), (EHOSTUNREACH, _): "no route to the host"
        case (ETIMEDOUT, _), (_, ChannelError.connectTimeout): "\(MultipathError.noResponse)"
        case (nil, let error as NIOConnectionError) where error.connectionErrors.isEmpty:
            "the name can't be resolved"
        default: "\(error)"
        }
    }
}
