internal import MarbleFlight
internal import MarbleRaft
internal import NIOCore

/// This node's stream to one peer: connected, greeted, and made anew with growing pauses when it breaks. A
/// peer that may have moved is called alternately where it last said that it is, and where the node list
/// has it. It lives on the group's event loop.
///
/// This stream is the control lane, and decides whether the peer is connected. Large appends use a `BulkLane`.
final class PeerLink: FlightStreamDelegate, @unchecked Sendable {
    // Sendable because references travel to the loop; everything is touched on the loop only.

    private enum Phase {
        case idle
        case greeting(FlightStream)
        case open(FlightStream)
        case pausing
        case closed
    }

    let peer: RaftNodeID
    /// Where the peer was called last.
    private(set) var endpoint: String
    /// Where it may be: as the node list says, and as it said itself.
    private var endpoints: [String]
    private let eventLoop: any EventLoop
    private weak let owner: (any PeerLinkOwner)?
    private weak let router: PeerRouter?
    private let clusterID: String
    let clients: PeerClients
    private var bulk: BulkLane?
    /// The peer's answer on the open stream.
    private var answer: RaftHello?
    private var phase = Phase.idle
    private var pause = ReconnectPause()
    private var openedAt = NIODeadline.now()
    private var retry: Scheduled<Void>?

    /// A lane refuses further messages when so much is queued; it is more than one group keeps in flight
    /// to a peer.
    static let queuedByteCountMax = 96 << 20
    static let closedByPeer = FlightError(.unavailable, "the peer has closed the stream")
    private static let greetingTimeout: TimeAmount = .seconds(5)

    init(
        peer: RaftNodeID, endpoint: String, eventLoop: any EventLoop, clusterID: String,
        clients: PeerClients, router: PeerRouter, owner: any PeerLinkOwner
    ) {
        self.peer = peer
        self.endpoint = endpoint
        endpoints = [endpoint]
        self.eventLoop = eventLoop
        self.clusterID = clusterID
        self.clients = clients
        self.router = router
        self.owner = owner
        if clients.supportsBulkLane { bulk = BulkLane(link: self, eventLoop: eventLoop) }
    }

    func start() {
        eventLoop.preconditionInEventLoop()
        guard case .idle = phase else { return }
        dial(endpoint)
    }

    func close() {
        eventLoop.preconditionInEventLoop()
        endStreams(then: .closed)
    }

    /// Opens the streams again, because the network has replaced their connections.
    func reconnect() {
        eventLoop.preconditionInEventLoop()
        if case .closed = phase { return }
        endStreams(then: .pausing)
        pause.reset()
        owner?.linkLostMessages(self)
        dial(endpoint)
    }

    private func endStreams(then next: Phase) {
        retry?.cancel()
        bulk?.close()
        let before = phase
        phase = next
        switch before {
        case .greeting(let stream), .open(let stream): stream.cancel()
        case .idle, .pausing, .closed: break
        }
    }

    /// The peer has just called from `endpoint`: it is up, so there is nothing to pause for.
    func peerIsUp(at endpoint: String) {
        eventLoop.preconditionInEventLoop()
        endpoints = endpoint == endpoints[0] ? [endpoint] : [endpoints[0], endpoint]
        guard case .pausing = phase else { return }
        retry?.cancel()
        pause.reset()
        dial(endpoint)
    }

    /// The peer is listed at `endpoint`. An old list may say so: a connection that works stays.
    func peerMoved(to endpoint: String) {
        eventLoop.preconditionInEventLoop()
        endpoints = endpoint == self.endpoint ? [endpoint] : [endpoint, self.endpoint]
    }

    /// Whether the peer is connected, and a lane's queue has space.
    func hasSpace(on lane: RaftLane) -> Bool {
        guard case .open(let stream) = phase else { return false }
        if lane == .bulk, let bulk, bulk.isAvailable { return bulk.hasSpace }
        return stream.pendingByteCount < Self.queuedByteCountMax
    }

    /// Queues a message; it leaves with everything else of the loop's turn. Returns the lane that
    /// carries it, or nil without a connection.
    func send(_ data: FlightData, on lane: RaftLane) -> RaftLane? {
        guard case .open(let stream) = phase else { return nil }
        if lane == .bulk, let bulk, bulk.isAvailable { return bulk.send(data) ? .bulk : nil }
        stream.send(data)
        return .control
    }

    /// The measurements of both connections; nil if the peer's release doesn't support them.
    var estimate: RaftLinkEstimate? {
        guard case .open(let stream) = phase, let control = stream.linkEstimate else { return nil }
        let busiest = bulk?.estimate ?? control
        return RaftLinkEstimate(
            roundTrip: min(control.roundTrip, busiest.roundTrip),
            bytesPerSecond: busiest.bytesPerSecond, windowByteCount: busiest.inFlightByteCountMax)
    }

    /// Opens a stream and sends the greeting; nil if the owner is gone.
    func openStream(with client: FlightClient, delegate: any FlightStreamDelegate & Sendable)
        -> FlightStream?
    {
        guard let hello = owner?.hello(for: self) else { return nil }
        let metadata = FlightMetadata(clusterHeader: clusterID)
        let stream = client.openStream(
            .doExchange, options: FlightCallOptions(metadata: metadata), on: eventLoop,
            delegate: delegate)
        stream.send(
            FlightData(
                descriptor: .path([RaftWire.pathHead, clusterID]),
                appMetadata: RaftEnvelope(hello: hello).encoded()))
        return stream
    }

    /// Whether an answer comes from the process that the control lane is connected to.
    func isConnected(to hello: RaftHello) -> Bool {
        guard case .open = phase, let answer else { return false }
        return hello.nodeID == answer.nodeID && hello.incarnation == answer.incarnation
            && hello.start == answer.start
    }

    /// - Parameter unsent: all messages, if the lane has never opened; nil if some may have been lost.
    func bulkLaneFailed(_ error: FlightError, unsent: [FlightData]?) {
        guard case .open(let stream) = phase else { return }
        owner?.bulkLaneFailed(self, error)
        if let unsent {
            for data in unsent { stream.send(data) }
        } else {
            owner?.linkLostMessages(self)
        }
    }

    private func dial(_ endpoint: String? = nil) {
        self.endpoint = endpoint ?? endpoints.first { $0 != self.endpoint } ?? endpoints[0]
        guard let client = clients.controlClient(for: self.endpoint),
            let stream = openStream(with: client, delegate: self)
        else { return }
        phase = .greeting(stream)
        retry = eventLoop.scheduleTask(in: Self.greetingTimeout) {
            if case .greeting(let waiting) = self.phase, waiting === stream { stream.cancel() }
        }
    }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        if case .open(let current) = phase, current === stream, let last = messages.last {
            router?.received(last, on: self)
        }
        guard case .greeting(let current) = phase, current === stream, let first = messages.first
        else { return }
        guard let hello = try? first.raftEnvelope().hello else {
            return stream.cancel()
        }
        retry?.cancel()
        phase = .open(stream)
        answer = hello
        openedAt = .now()
        guard owner?.linkOpened(self, hello) == true else {
            phase = .pausing
            stream.cancel()
            router?.closed(self, isRejected: true)
            return scheduleRetry()
        }
        router?.opened(self, answersPings: stream.metadata.first(RelayWire.supportHeader) != nil)
    }

    func flightStreamInputEnded(_ stream: FlightStream) {}

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        switch phase {
        case .greeting(let current) where current === stream:
            phase = .pausing
        case .open(let current) where current === stream:
            phase = .pausing
            let duration = NIODeadline.now() - openedAt
            pause.connectionEnded(after: .nanoseconds(duration.nanoseconds))
        case .idle, .greeting, .open, .pausing, .closed:
            return
        }
        retry?.cancel()
        bulk?.close()
        router?.closed(self, isRejected: error?.isAnswer == true)
        owner?.linkBroke(self, error ?? Self.closedByPeer)
        scheduleRetry()
    }

    private func scheduleRetry() {
        let jitter = Double.random(in: 0.5...1.0)
        let nanoseconds = Int64(Double(pause.next().wholeNanoseconds) * jitter)
        retry = eventLoop.scheduleTask(in: .nanoseconds(nanoseconds)) {
            guard case .pausing = self.phase else { return }
            self.dial()
        }
    }
}

extension FlightMetadata {
    /// What marks a call as one between the nodes of a cluster.
    init(clusterHeader clusterID: String) {
        self.init()
        add(RaftWire.clusterHeader, bytes: Array(clusterID.utf8))
    }
}

/// The owner of a link; called on the link's event loop.
protocol PeerLinkOwner: AnyObject, Sendable {
    func hello(for link: PeerLink) -> RaftHello
    /// False when somebody else than the peer has answered.
    func linkOpened(_ link: PeerLink, _ hello: RaftHello) -> Bool
    func linkBroke(_ link: PeerLink, _ error: FlightError)
    /// Messages in flight may have been lost, although the peer hasn't become unreachable.
    func linkLostMessages(_ link: PeerLink)
    func bulkLaneFailed(_ link: PeerLink, _ error: FlightError)
}
