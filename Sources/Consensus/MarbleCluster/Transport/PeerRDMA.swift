internal import CoreMetrics
internal import Logging
internal import MarbleFlight
internal import MarbleNetwork
internal import NIOConcurrencyHelpers
internal import NIOCore

/// A node's use of RDMA: its listener, its connections to peers, and the fallback to TCP.
final class PeerRDMA: Sendable {
    private struct State {
        /// The listener, or the reason why there is none.
        var manager: Result<RDMAConnectionManager, RDMAError> = .failure(.notListening)
        /// A manager whose device is lost, and which has yet to be stopped.
        var lostManager: RDMAConnectionManager?
        var fallback = RDMAFallback<Endpoint, ObjectIdentifier>()
        var tcpChannels: [ObjectIdentifier: any Channel] = [:]
        var drainedPeers: Set<Endpoint> = []
        /// The failures that the log, health and metrics show.
        var reported: [Endpoint: RDMAError] = [:]
        var maintenance: Task<Void, Never>?
    }

    private static let maintenanceInterval: Duration = .seconds(1)
    private static let listenRetryInterval: TimeAmount = .seconds(10)
    private static let probeTimeout: TimeAmount = .seconds(5)
    private static let drainRetryDelay: TimeAmount = .seconds(1)

    private let isRequired: Bool
    private let endpoint: Endpoint
    private let eventLoopGroup: any EventLoopGroup
    private let logger: Logger
    private let listeningGauge: Gauge
    private let connectionsGauge: Gauge
    private let failingPeersGauges: [RDMAError.Reason: Gauge]
    private let state = NIOLockedValueBox(State())

    /// - Parameter mode: `auto` or `required`.
    init(
        mode: PeerNetworkSettings.RDMA, endpoint: Endpoint, eventLoopGroup: any EventLoopGroup,
        metricsFactory: any MetricsFactory, logger: Logger
    ) {
        isRequired = mode == .required
        self.endpoint = endpoint
        self.eventLoopGroup = eventLoopGroup
        self.logger = logger
        listeningGauge = Gauge(label: "rdma_listening", factory: metricsFactory)
        connectionsGauge = Gauge(label: "rdma_connections", factory: metricsFactory)
        failingPeersGauges = Dictionary(
            uniqueKeysWithValues: RDMAError.Reason.allCases.map { reason in
                let gauge = Gauge(
                    label: "rdma_failing_peers", dimensions: [("reason", reason.rawValue)],
                    factory: metricsFactory)
                return (reason, gauge)
            })
    }

    // MARK: Listening

    /// Listens on the endpoint's address and port, and hands the connections to `server`, which must be running.
    ///
    /// - Throws: `RaftError` with code `.transport` if RDMA is required and unavailable.
    func start(accepting server: FlightServer) async throws(RaftError) {
        connectionsGauge.record(0)
        for gauge in failingPeersGauges.values { gauge.record(0) }
        do {
            try await listen(for: server)
        } catch  where isRequired {
            throw RaftError(
                .transport,
                "rdma (--rdma) is required, but \(error.message), or set rdma to auto or off",
                cause: error)
        } catch {
            listenerFailed(error)
        }
        let maintenance = Task { await maintain(server) }
        state.withLockedValue { $0.maintenance = maintenance }
    }

    /// Stops listening and ends the remaining RDMA connections.
    func stop() async {
        let maintenance = state.withLockedValue { $0.maintenance.take() }
        maintenance?.cancel()
        await maintenance?.value
        let managers = state.withLockedValue { state in
            defer { state.manager = .failure(.notListening) }
            return [try? state.manager.get(), state.lostManager.take()]
        }
        for manager in managers { await manager?.stop() }
    }

    private func listen(for server: FlightServer) async throws(RDMAError) {
        let manager = RDMAConnectionManager(
            eventLoopGroup: eventLoopGroup,
            observer: .init(
                accept: { try server.accept($0) },
                connectionCountChanged: { [connectionsGauge] in connectionsGauge.record($0) },
                deviceLost: { [weak self] in self?.listenerFailed($0) }))
        let device = try await manager.start(host: endpoint.host, port: endpoint.port)
        state.withLockedValue { $0.manager = .success(manager) }
        listeningGauge.record(1)
        logger.info(
            "listening for RDMA connections",
            metadata: ["endpoint": "\(endpoint)", "device": "\(device)"])
    }

    private func listenerFailed(_ error: RDMAError) {
        let isNew = state.withLockedValue { state in
            defer { state.manager = .failure(error) }
            switch state.manager {
            case .success(let manager): state.lostManager = manager
            case .failure(let previous): return previous != error
            }
            return true
        }
        listeningGauge.record(0)
        if isNew {
            logger.warning("\(describe(error))", metadata: ["reason": "\(error.reason.rawValue)"])
        }
    }

    /// Restores the listener and probes the peers that use TCP, until the task is cancelled.
    private func maintain(_ server: FlightServer) async {
        var listenTime = NIODeadline.now() + Self.listenRetryInterval
        while (try? await Task.sleep(for: Self.maintenanceInterval)) != nil {
            await state.withLockedValue { $0.lostManager.take() }?.stop()
            if let manager = try? state.withLockedValue({ $0.manager }).get() {
                for peer in update({ $0.fallback.startProbes(now: .now()) }) {
                    probe(peer, with: manager)
                }
            } else if .now() >= listenTime {
                do { try await listen(for: server) } catch { listenerFailed(error) }
                listenTime = .now() + Self.listenRetryInterval
            }
        }
    }

    // MARK: Connecting

    /// Opens a connection to a peer over RDMA. If that fails and RDMA is not required, calls `fallback` on the request's event
    /// loop.
    func connect(
        _ request: FlightConnectRequest,
        fallback: @escaping @Sendable () -> EventLoopFuture<any Channel>
    ) -> EventLoopFuture<any Channel> {
        let peer = Endpoint(host: request.host, port: request.port)
        return attempt(request, to: peer).flatMapError { [self] error in
            guard let failure = error as? RDMAError else {
                return request.eventLoop.makeFailedFuture(error)
            }
            guard !isRequired else {
                return request.eventLoop.makeFailedFuture(failure.socketError ?? error)
            }
            return fallback().map { channel in
                self.track(channel, to: peer, because: failure)
                return channel
            }
        }
    }

    private func attempt(
        _ request: FlightConnectRequest, to peer: Endpoint
    ) -> EventLoopFuture<any Channel> {
        let (listener, reasonToSkip) = state.withLockedValue { state in
            (state.manager, isRequired ? nil : state.fallback.reasonToSkip(peer, now: .now()))
        }
        if let reasonToSkip { return request.eventLoop.makeFailedFuture(reasonToSkip) }
        return request.eventLoop.makeCompletedFuture(listener.mapError { $0 }).flatMap { [self] in
            // The rest of the time is left for TCP, or for reporting the cause before the client's own timeout.
            let timeout = TimeAmount.nanoseconds(
                request.timeout.nanoseconds / 10 * (isRequired ? 9 : 5))
            return $0.connect(
                host: peer.host, port: peer.port, timeout: timeout, on: request.eventLoop,
                initialize: request.initialize,
                // The fabric may pass connection requests but no data, for example if MTUs differ.
                onFailure: { if !self.isRequired { self.failed(peer, $0) } })
        }.always { result in
            switch result {
            case .success: self.succeeded(peer)
            case .failure(let error as RDMAError): self.failed(peer, error)
            case .failure: break
            }
        }
    }

    private func probe(_ peer: Endpoint, with manager: RDMAConnectionManager) {
        manager.probe(host: peer.host, port: peer.port, timeout: Self.probeTimeout).whenComplete {
            guard case .failure(let error as RDMAError) = $0 else { return self.succeeded(peer) }
            self.update { $0.fallback.probeFailed(peer, error, now: .now()) }
        }
    }

    private func track(_ channel: any Channel, to peer: Endpoint, because error: RDMAError) {
        let id = ObjectIdentifier(channel)
        update { state in
            state.tcpChannels[id] = channel
            state.fallback.opened(id, to: peer, because: error, now: .now())
        }
        channel.closeFuture.whenComplete { _ in
            self.update { state in
                state.tcpChannels[id] = nil
                state.fallback.closed(id, to: peer, now: .now())
            }
        }
    }

    private func failed(_ peer: Endpoint, _ error: RDMAError) {
        update { $0.fallback.failed(peer, error, now: .now()) }
    }

    private func succeeded(_ peer: Endpoint) {
        let (wasReported, retired) = update { state in
            let ids = state.fallback.succeeded(peer, now: .now())
            return (state.reported[peer] != nil, ids.compactMap { state.tcpChannels[$0] })
        }
        if wasReported {
            logger.notice("RDMA to a peer works again", metadata: ["peer": "\(peer)"])
        }
        for channel in retired { channel.eventLoop.execute { self.drain(channel, to: peer) } }
    }

    /// Makes new calls use a new connection. The calls on this one continue until they finish.
    private func drain(_ channel: any Channel, to peer: Endpoint) {
        if FlightConnectRequest.drain(channel) {
            state.withLockedValue { _ = $0.drainedPeers.insert(peer) }
        } else if channel.isActive {
            // The handshake is still running.
            channel.eventLoop.scheduleTask(in: Self.drainRetryDelay) {
                self.drain(channel, to: peer)
            }
        }
    }

    /// Returns the peers whose TCP connections were drained since the last call. Streams that never finish, such as Raft's,
    /// must be opened again to use RDMA.
    func takeDrainedPeers() -> Set<Endpoint> {
        state.withLockedValue { state in
            defer { state.drainedPeers = [] }
            return state.drainedPeers
        }
    }

    // MARK: Reporting

    /// Unhealthy while this node has no listener, or can't reach a peer over RDMA.
    var health: HealthStatus {
        let (listener, failures) = state.withLockedValue { ($0.manager, $0.reported) }
        if case .failure(let error) = listener { return .unhealthy(reason: describe(error)) }
        guard !failures.isEmpty else { return .healthy }
        let reasons = failures.map { peer, error in describe(error, peer: peer) }
        return .unhealthy(reason: reasons.sorted().joined(separator: ". "))
    }

    private func describe(_ error: RDMAError, peer: Endpoint? = nil) -> String {
        let connections = "connections to \(peer?.description ?? "other nodes")"
        return "\(connections) \(isRequired ? "fail" : "use TCP") because \(error.message)"
    }

    /// Changes the state, and reports the peers whose failure has changed.
    @discardableResult
    private func update<Value>(_ change: (inout State) -> Value) -> Value {
        let (value, news): (Value, [Endpoint: RDMAError]) = state.withLockedValue { state in
            let value = change(&state)
            let failures = isRequired ? state.fallback.failures : state.fallback.fallbacks
            guard failures != state.reported else { return (value, [:]) }
            defer { state.reported = failures }
            for (reason, gauge) in failingPeersGauges {
                gauge.record(failures.values.count { $0.reason == reason })
            }
            // The listener's failure was logged once for all peers.
            guard case .success = state.manager else { return (value, [:]) }
            return (value, failures.filter { state.reported[$0.key]?.reason != $0.value.reason })
        }
        for (peer, error) in news {
            logger.warning(
                "\(describe(error, peer: peer))", metadata: ["reason": "\(error.reason.rawValue)"])
        }
        return value
    }
}

extension Endpoint {
    fileprivate init(host: String, port: Int) {
        self.host = host
        self.port = port
    }
}
