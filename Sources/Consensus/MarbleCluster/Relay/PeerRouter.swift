internal import Logging
internal import MarbleFlight
internal import MarbleRaft
internal import NIOCore

/// Runs a node's `PeerRoutes`: it sends the pings and probes, and changes the routes. It lives on the group's event loop.
final class PeerRouter: @unchecked Sendable {
    // Sendable because references travel to the loop; everything is touched on the loop only.

    private let nodeID: RaftNodeID
    private let clusterID: String
    private let transport: ArrowFlightTransport
    private let clients: PeerClients
    private let eventLoop: any EventLoop
    private var routes = PeerRoutes()
    private var links: [RaftNodeID: PeerLink] = [:]
    /// Where each peer has last answered. A link that is down may alternate between two endpoints.
    private var endpoints: [RaftNodeID: String] = [:]
    private var probes: [RaftNodeID: FlightClient] = [:]
    private var timer: RepeatedTask?

    init(
        nodeID: RaftNodeID, clusterID: String, transport: ArrowFlightTransport,
        clients: PeerClients, eventLoop: any EventLoop
    ) {
        (self.nodeID, self.clusterID, self.transport) = (nodeID, clusterID, transport)
        (self.clients, self.eventLoop) = (clients, eventLoop)
    }

    func stop() {
        timer?.cancel()
        for probe in exchange(&probes, with: [:]).values { clients.close(probe) }
        links = [:]
    }

    // MARK: Events of the links

    func add(_ link: PeerLink, electionTimeout: Duration) {
        guard transport.supportsRelays else { return }
        restart(link)
        guard timer == nil else { return }
        let interval = TimeAmount(PeerRoutes.tickInterval(electionTimeout: electionTimeout))
        timer = eventLoop.scheduleRepeatedTask(initialDelay: interval, delay: interval) {
            [weak self] _ in self?.tick()
        }
    }

    func remove(_ peer: RaftNodeID) {
        if routes.relay(to: peer) != nil { setRoute(to: peer, through: nil, hasFailed: false) }
        (links[peer], endpoints[peer]) = (nil, nil)
        routes.remove(peer)
        publish()
    }

    func opened(_ link: PeerLink, answersPings: Bool) {
        guard links[link.peer] === link else { return }
        if link.endpoint != endpoints[link.peer] { restart(link) }
        routes.opened(link.peer, answersPings: answersPings)
        publish()
    }

    func closed(_ link: PeerLink, isRejected: Bool) {
        routes.closed(link.peer, isRejected: isRejected)
        publish()
    }

    func received(_ answer: FlightData, on link: PeerLink) {
        routes.answered(by: link.peer, RelayWire.reach(in: answer) ?? PeerRoutes.Reach())
        publish()
    }

    /// A route belongs to an endpoint, so a new endpoint starts with the direct one.
    private func restart(_ link: PeerLink) {
        remove(link.peer)
        (links[link.peer], endpoints[link.peer]) = (link, link.endpoint)
        routes.add(link.peer)
    }

    private func publish() {
        transport.relay.update(.init(clusterID: clusterID, endpoints: endpoints, routes: routes))
    }

    // MARK: Actions

    private func tick() {
        for action in routes.tick() {
            switch action {
            case .ping(let peer): _ = links[peer]?.send(RelayWire.ping, on: .control)
            case .probe(let peer, let number): probe(peer, number: number)
            case .route(let peer, let relay, let hasFailed):
                setRoute(to: peer, through: relay, hasFailed: hasFailed)
                links[peer]?.reconnect()
            }
        }
        publish()
    }

    private func setRoute(to peer: RaftNodeID, through relay: RaftNodeID?, hasFailed: Bool) {
        guard let name = endpoints[peer], let endpoint = try? Endpoint(name) else { return }
        var tunnel: TunnelConnector?
        if let relay = relay.flatMap({ endpoints[$0] }),
            let client = clients.relayClient(for: relay)
        {
            var headers = FlightMetadata(clusterHeader: clusterID)
            headers.add(RelayWire.sourceHeader, String(nodeID))
            headers.add(RelayWire.targetHeader, bytes: Array(name.utf8))
            tunnel = TunnelConnector(relay: client, headers: headers)
            transport.logger.warning(
                "the link to a peer is broken; relaying through another member",
                metadata: ["peer": "\(name)", "relay": "\(relay)"])
        } else {
            transport.logger.notice("stopped relaying to a peer", metadata: ["peer": "\(name)"])
        }
        transport.network.connections.route(endpoint, through: tunnel, hasFailed: hasFailed)
    }

    private func probe(_ peer: RaftNodeID, number: Int) {
        if let previous = probes.removeValue(forKey: peer) { clients.close(previous) }
        let connector = DirectConnector(network: transport.network) { [self] isConnected in
            routes.probed(peer, number: number, isConnected ? .accepted : .failed)
        }
        guard let endpoint = endpoints[peer],
            let client = clients.makeProbeClient(for: endpoint, connector: connector)
        else { return }
        probes[peer] = client
        let end = CallEnd { [self] error in
            // A refusal also shows that the link works.
            if error?.isAnswer != false || client.health.problem == .tls {
                routes.probed(peer, number: number, .answered)
            }
            guard probes[peer] === client else { return }
            probes[peer] = nil
            clients.close(client)
        }
        let options = FlightCallOptions(metadata: FlightMetadata(clusterHeader: clusterID))
        let call: FlightStream = client.openStream(
            .listActions, options: options, on: eventLoop, delegate: end)
        call.send(FlightData())
        call.endInput()
    }
}

/// Discards a call's answer, and reports its status.
private final class CallEnd: FlightStreamDelegate, Sendable {
    private let report: @Sendable (FlightError?) -> Void

    init(_ report: @escaping @Sendable (FlightError?) -> Void) { self.report = report }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {}
    func flightStreamInputEnded(_ stream: FlightStream) {}
    func flightStream(_ stream: FlightStream, closed error: FlightError?) { report(error) }
}

extension RaftServer {
    /// The running members that this node can't reach directly, in the order of their IDs. Cheap and thread-safe.
    package var brokenLinks: [PeerRoutes.BrokenLink] { transport.relay.routes.brokenLinks }
}
