import CMarbleRDMA
import Dispatch
import NIOConcurrencyHelpers
package import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Listens for and opens RDMA connections, and presents each as a channel.
///
/// Setting up and destroying a connection takes blocking system calls, so the manager's state is confined to a serial queue.
/// An established connection's data path runs on its event loop, which a thread per device wakes for completions.
package final class RDMAConnectionManager: @unchecked Sendable {
    /// What a manager reports to its owner.
    package struct Observer: Sendable {
        /// Adds the handlers of an accepted connection, on its event loop.
        package var accept: @Sendable (any Channel) throws -> Void
        /// The number of established connections has changed.
        package var connectionCountChanged: @Sendable (Int) -> Void
        /// The listener's device is lost. The owner must stop the manager.
        package var deviceLost: @Sendable (RDMAError) -> Void

        package init(
            accept: @escaping @Sendable (any Channel) throws -> Void,
            connectionCountChanged: @escaping @Sendable (Int) -> Void,
            deviceLost: @escaping @Sendable (RDMAError) -> Void
        ) {
            self.accept = accept
            self.connectionCountChanged = connectionCountChanged
            self.deviceLost = deviceLost
        }
    }

    private typealias Stream = RDMAStream<VerbsQueuePair>

    /// What becomes of a connection once it is established.
    private enum Purpose {
        case probe(EventLoopPromise<Void>?)
        case channel(
            any EventLoop, initialize: @Sendable (any Channel) throws -> Void,
            onFailure: @Sendable (RDMAError) -> Void, EventLoopPromise<any Channel>?)

        func fail(_ error: RDMAError) {
            switch self {
            case .probe(let promise): promise?.fail(error)
            case .channel(_, _, _, let promise): promise?.fail(error)
            }
        }
    }

    private enum Phase {
        case dialling(SocketAddress, Purpose)
        case accepting(RDMAGreeting.Window, Purpose)
        /// Only the stream may end this phase, because it uses the endpoint on its event loop.
        case established(Stream)
    }

    private struct Connection {
        let endpoint: OpaquePointer
        let isInbound: Bool
        var phase: Phase
    }

    /// Limits the memory that clients can lock before they have authenticated.
    private static let inboundCountMax: Int = 1024
    /// The locked memory that must be available at the start: enough for a small cluster's connections.
    private static let lockedByteCountMin: Int = 16 << 20
    private static let acceptTimeout: TimeAmount = .seconds(10)
    private static let resolveTimeoutMilliseconds: Int32 = 2000
    private static let stopGracePeriod: TimeAmount = .seconds(1)

    private let eventLoopGroup: any EventLoopGroup
    private let observer: Observer
    private let queue = DispatchQueue(label: "marble.rdma")
    /// The established connections by token, for the devices' threads.
    private let streams = NIOLockedValueBox<[UInt64: Stream]>([:])
    private var manager: OpaquePointer?
    private var events: (any DispatchSourceRead)?
    /// `nil` once the manager is stopping.
    private var listener: OpaquePointer?
    private var connections: [UInt64: Connection] = [:]
    private var stopWaiters: [CheckedContinuation<Void, Never>] = []

    package init(eventLoopGroup: any EventLoopGroup, observer: Observer) {
        self.eventLoopGroup = eventLoopGroup
        self.observer = observer
    }

    // MARK: Starting and stopping

    /// Loads the libraries and listens. After a success, ``stop()`` must be called.
    ///
    /// - Returns: The name of the device that has the address.
    package func start(host: String, port: Int) async throws(RDMAError) -> String {
        let result: Result<String, RDMAError> = await withCheckedContinuation { continuation in
            queue.async {
                continuation.resume(
                    returning: Result { () throws(RDMAError) in
                        try self.listen(on: Self.resolve(host, port))
                    })
            }
        }
        return try result.get()
    }

    private func listen(on address: SocketAddress) throws(RDMAError) -> String {
        if let failure = marble_rdma_load() { throw .libraryMissing(String(cString: failure)) }
        let notify: marble_rdma_notify = { context, token in
            guard let context else { return }
            Unmanaged<RDMAConnectionManager>.fromOpaque(context).takeUnretainedValue().wake(token)
        }
        var manager: OpaquePointer?
        var code = marble_rdma_open(notify, Unmanaged.passUnretained(self).toOpaque(), &manager)
        guard code == 0 else { throw .addressing(address, errno: code) }
        var listener: OpaquePointer?
        code = address.withSockAddr { address, _ in marble_rdma_listen(manager, address, &listener)
        }
        guard code == 0 else {
            marble_rdma_close(manager)
            throw .addressing(address, errno: code)
        }
        code = marble_rdma_try_register(listener, Self.lockedByteCountMin)
        guard code == 0 else {
            marble_rdma_destroy(listener)
            marble_rdma_close(manager)
            throw .registering(byteCount: Self.lockedByteCountMin, errno: code)
        }
        (self.manager, self.listener) = (manager, listener)
        let events = DispatchSource.makeReadSource(
            fileDescriptor: marble_rdma_event_descriptor(manager), queue: queue)
        // The handlers keep this object alive for the devices' threads.
        events.setEventHandler { self.handleEvents() }
        events.setCancelHandler { self.close() }
        events.activate()
        self.events = events
        return String(cString: marble_rdma_device_name(listener))
    }

    /// Stops listening, gives closed connections a moment to deliver their last bytes, and ends all connections.
    package func stop() async {
        await withCheckedContinuation { continuation in
            queue.async {
                guard self.manager != nil else { return continuation.resume() }
                self.stopWaiters.append(continuation)
                if let listener = self.listener.take() { marble_rdma_destroy(listener) }
                for token in self.connections.keys { self.abandon(token, .notListening) }
                self.after(Self.stopGracePeriod) {
                    for token in self.connections.keys { self.disconnect(token, nil) }
                }
                self.finishStopping()
            }
        }
    }

    private func finishStopping() {
        if listener == nil, connections.isEmpty { events.take()?.cancel() }
    }

    private func close() {
        marble_rdma_close(manager.take())
        while let waiter = stopWaiters.popLast() { waiter.resume() }
    }

    // MARK: Connecting

    /// Opens a channel. Fails with an ``RDMAError``, or with the error of `initialize`.
    ///
    /// - Parameters:
    ///   - initialize: Adds the channel's handlers. It is called only if a connection was established.
    ///   - onFailure: Called if the established connection fails because of the fabric or a protocol violation.
    package func connect(
        host: String, port: Int, timeout: TimeAmount, on eventLoop: any EventLoop,
        initialize: @escaping @Sendable (any Channel) throws -> Void,
        onFailure: @escaping @Sendable (RDMAError) -> Void
    ) -> EventLoopFuture<any Channel> {
        let promise = eventLoop.makePromise(of: (any Channel).self)
        dial(
            host, port, timeout,
            for: .channel(eventLoop, initialize: initialize, onFailure: onFailure, promise))
        return promise.futureResult
    }

    /// Tests whether a connection can be established, without involving the peer's server. Fails with an ``RDMAError``.
    package func probe(host: String, port: Int, timeout: TimeAmount) -> EventLoopFuture<Void> {
        let promise = eventLoopGroup.next().makePromise(of: Void.self)
        dial(host, port, timeout, for: .probe(promise))
        return promise.futureResult
    }

    private func dial(_ host: String, _ port: Int, _ timeout: TimeAmount, for purpose: Purpose) {
        let deadline = NIODeadline.now() + timeout
        // A slow resolver must not delay other connections.
        DispatchQueue.global().async {
            do throws(RDMAError) {
                let address = try Self.resolve(host, port)
                self.queue.async { self.dial(address, until: deadline, for: purpose) }
            } catch {
                purpose.fail(error)
            }
        }
    }

    private func dial(_ address: SocketAddress, until deadline: NIODeadline, for purpose: Purpose) {
        guard listener != nil else { return purpose.fail(.notListening) }
        var endpoint: OpaquePointer?
        let code = address.withSockAddr { address, _ in
            marble_rdma_resolve_address(
                manager, address, Self.resolveTimeoutMilliseconds, &endpoint)
        }
        guard code == 0, let endpoint else {
            return purpose.fail(.addressing(address, errno: code))
        }
        add(
            Connection(endpoint: endpoint, isInbound: false, phase: .dialling(address, purpose)),
            timeout: deadline - .now())
    }

    private static func resolve(_ host: String, _ port: Int) throws(RDMAError) -> SocketAddress {
        do {
            return try SocketAddress.makeAddressResolvingHost(host, port: port)
        } catch {
            throw .unresolved(host, error)
        }
    }

    // MARK: Events

    private func wake(_ token: UInt64) {
        guard let stream = streams.withLockedValue({ $0[token] }) else { return }
        stream.eventLoop.execute { stream.poll() }
    }

    private func handleEvents() {
        var event = marble_rdma_event()
        while marble_rdma_next_event(manager, &event) == 0 {
            let greeting = RDMAGreeting(withUnsafeBytes(of: event.private_data) { Array($0) })
            if let request = event.request {
                answer(request, greeting)
            } else if let connection = connections[event.token] {
                do {
                    try advance(connection, event.kind, greeting)
                } catch {
                    disconnect(event.token, error)
                }
            } else if event.kind == .device_lost {
                observer.deviceLost(.deviceLost)
            }
        }
    }

    private func answer(_ request: OpaquePointer, _ greeting: RDMAGreeting?) {
        func reject(_ answer: RDMAGreeting) {
            _ = Self.send(answer, request, with: marble_rdma_reject)
            marble_rdma_destroy(request)
        }
        let phase: Phase
        switch greeting {
        case .stream(let window):
            phase = .accepting(
                window,
                .channel(
                    eventLoopGroup.next(), initialize: observer.accept, onFailure: { _ in }, nil))
        case .probe(let window):
            phase = .accepting(window, .probe(nil))
        case .notUnderstood, .exhausted, nil:
            return reject(.notUnderstood)
        }
        guard connections.values.count(where: \.isInbound) < Self.inboundCountMax,
            (try? VerbsQueuePair.prepare(request)) != nil,
            Self.send(.stream(VerbsQueuePair.window), request, with: marble_rdma_accept) == 0
        else { return reject(.exhausted) }
        add(
            Connection(endpoint: request, isInbound: true, phase: phase),
            timeout: Self.acceptTimeout)
    }

    private func advance(
        _ connection: Connection, _ event: marble_rdma_event_kind, _ greeting: RDMAGreeting?
    ) throws(RDMAError) {
        let endpoint = connection.endpoint
        switch (event, connection.phase) {
        case (.address_resolved, .dialling(let address, _)):
            let code = marble_rdma_resolve_route(endpoint, Self.resolveTimeoutMilliseconds)
            guard code == 0 else { throw .addressing(address, errno: code) }
        case (.route_resolved, .dialling(_, let purpose)):
            try VerbsQueuePair.prepare(endpoint)
            let window = VerbsQueuePair.window
            let own: RDMAGreeting =
                if case .probe = purpose { .probe(window) } else { .stream(window) }
            let code = Self.send(own, endpoint, with: marble_rdma_connect)
            guard code == 0 else { throw .device(errno: code) }
        case (.established, .dialling(_, let purpose)):
            guard case .stream(let window) = greeting else {
                throw .protocolViolation("its greeting is not valid")
            }
            establish(endpoint, peerWindow: window, for: purpose)
        case (.established, .accepting(let window, let purpose)):
            establish(endpoint, peerWindow: window, for: purpose)
        case (.disconnected, .established):
            disconnect(marble_rdma_token(endpoint), nil)
        case (.no_listener, _) where greeting == nil:
            throw .peerNotListening
        case (.no_listener, _), (.rejected, _), (.disconnected, _):
            throw Self.rejection(greeting)
        case (.no_device, .dialling(let address, _)):
            throw .noDevice(for: address)
        case (.unreachable, _), (.no_device, _):
            throw .unreachable("the peer can't be reached over RDMA")
        case (.device_lost, _):
            throw .deviceLost
        case (.address_resolved, _), (.route_resolved, _), (.established, _), (.request, _),
            (.other, _):
            break
        }
    }

    private static func rejection(_ greeting: RDMAGreeting?) -> RDMAError {
        switch greeting {
        case nil:
            // For example, the kernel had no resources or found a stale connection. The peer may well be running.
            RDMAError(
                .other, "the peer rejected the RDMA connection",
                remedy: "if this persists, check the peer's log and its kernel log")
        case .exhausted:
            RDMAError(
                .other, "the peer has no resources for another RDMA connection",
                remedy:
                    "raise the peer's locked-memory limit (ulimit -l), and check its connections")
        case .notUnderstood, .stream, .probe:
            .protocolViolation("it rejected this node's greeting")
        }
    }

    private static func send(
        _ greeting: RDMAGreeting, _ endpoint: OpaquePointer,
        with call: (OpaquePointer?, UnsafeRawPointer?, UInt8) -> Int32
    ) -> Int32 {
        greeting.encoded.withUnsafeBytes { call(endpoint, $0.baseAddress, UInt8($0.count)) }
    }

    // MARK: Connections

    private func add(_ connection: Connection, timeout: TimeAmount) {
        let token = marble_rdma_token(connection.endpoint)
        connections[token] = connection
        after(timeout) { self.abandon(token, .unreachable("the peer does not respond over RDMA")) }
    }

    private func establish(
        _ endpoint: OpaquePointer, peerWindow: RDMAGreeting.Window, for purpose: Purpose
    ) {
        let token = marble_rdma_token(endpoint)
        switch purpose {
        case .probe(let promise):
            destroy(token)
            promise?.succeed()
        case .channel(let eventLoop, let initialize, let onFailure, let promise):
            let stream = Stream(
                VerbsQueuePair(endpoint: endpoint) { self.queue.async { self.destroy(token) } },
                window: VerbsQueuePair.window, peerWindow: peerWindow, eventLoop: eventLoop,
                localAddress: SocketAddress(storage: marble_rdma_local_address(endpoint)),
                remoteAddress: SocketAddress(storage: marble_rdma_peer_address(endpoint)),
                onFailure: onFailure)
            connections[token]?.phase = .established(stream)
            setStream(stream, for: token)
            eventLoop.execute {
                let channel = ByteStreamChannel(stream, eventLoop: eventLoop)
                do {
                    try channel.activate(initialize)
                    promise?.succeed(channel)
                } catch {
                    promise?.fail(error)
                }
            }
        }
    }

    /// Ends a connection in any phase.
    private func disconnect(_ token: UInt64, _ error: RDMAError?) {
        guard case .established(let stream) = connections[token]?.phase else {
            return abandon(token, error ?? .notListening)
        }
        stream.eventLoop.execute { stream.disconnected(error) }
    }

    /// Ends a connection unless it is established.
    private func abandon(_ token: UInt64, _ error: RDMAError) {
        switch connections[token]?.phase {
        case .dialling(_, let purpose), .accepting(_, let purpose):
            destroy(token)
            purpose.fail(error)
        case .established, nil:
            break
        }
    }

    private func destroy(_ token: UInt64) {
        guard let connection = connections.removeValue(forKey: token) else { return }
        if case .established = connection.phase { setStream(nil, for: token) }
        marble_rdma_destroy(connection.endpoint)
        finishStopping()
    }

    private func setStream(_ stream: Stream?, for token: UInt64) {
        let count = streams.withLockedValue { streams in
            streams[token] = stream
            return streams.count
        }
        observer.connectionCountChanged(count)
    }

    private func after(_ delay: TimeAmount, _ work: @escaping @Sendable () -> Void) {
        queue.asyncAfter(deadline: .now() + .nanoseconds(Int(delay.nanoseconds)), execute: work)
    }
}

extension SocketAddress {
    fileprivate init?(storage: UnsafePointer<sockaddr_storage>) {
        switch Int32(storage.pointee.ss_family) {
        case AF_INET: self.init(UnsafeRawPointer(storage).load(as: sockaddr_in.self))
        case AF_INET6: self.init(UnsafeRawPointer(storage).load(as: sockaddr_in6.self))
        default: return nil
        }
    }
}
