internal import MarbleFlight
internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Sends the greetings that don't open a Raft stream: those that find moved members, and those that announce a change.
final class PeerGreeter: @unchecked Sendable {
    // Sendable because references travel to tasks; all mutable state is used on the event loop.

    /// The other nodes' endpoints in this node's settings.
    private let configured: Set<String>
    private let records: NIOLockedValueBox<PeerRecords>
    private let links: PeerLinks
    private let transport: ArrowFlightTransport
    private let eventLoop: any EventLoop
    private var isGreeting = false
    /// The peers that have yet to receive this node's changed greeting.
    private var unawarePeers: Set<RaftNodeID> = []
    private var isInforming = false
    private var isStopped = false

    init(
        configured: [String], records: NIOLockedValueBox<PeerRecords>, links: PeerLinks,
        transport: ArrowFlightTransport, eventLoop: any EventLoop
    ) {
        self.configured = Set(configured).subtracting([transport.localEndpoint])
        self.records = records
        self.links = links
        self.transport = transport
        self.eventLoop = eventLoop
    }

    func stop() { isStopped = true }

    /// While members are missing, greets the configured endpoints that no member is known by: a member that has moved there
    /// calls back. Also passes the greetings of moved members to the other members.
    ///
    /// - Parameter onRemoved: Called on the event loop if a node answers that this node was removed.
    func greetMoved(onRemoved: @escaping @Sendable () -> Void) {
        let greetings = records.withLockedValue { $0.greetings(configured: configured) }
        guard !isGreeting, !greetings.isEmpty else { return }
        isGreeting = true
        let (transport, eventLoop) = (transport, eventLoop)
        Task {
            for (endpoint, hello) in greetings {
                let data = FlightData(appMetadata: RaftEnvelope(hello: hello).encoded())
                do {
                    _ = try await transport.client(endpoint).doAction(
                        FlightAction(type: RaftWire.messageAction, body: data.serialized()))
                } catch let error as FlightError where error.reason == .memberRemoved {
                    // All members that this node knows may have left since.
                    eventLoop.execute(onRemoved)
                } catch {}
            }
            eventLoop.execute { self.isGreeting = false }
        }
    }

    /// Sends this node's greeting to `peers`, because it has changed.
    func inform(_ peers: Set<RaftNodeID>) {
        unawarePeers.formUnion(peers)
        informPeers()
    }

    /// Greets peers that know this node by an older greeting. Those that can't be reached are greeted again later.
    func informPeers() {
        guard !isInforming, !isStopped, !unawarePeers.isEmpty else { return }
        isInforming = true
        let (hello, endpoints) = records.withLockedValue { ($0.hello, $0.endpoints) }
        let body = FlightData(appMetadata: RaftEnvelope(hello: hello).encoded()).serialized()
        let peers = unawarePeers.map { (id: $0, endpoint: endpoints[$0] ?? "") }
        let (transport, eventLoop) = (transport, eventLoop)
        Task {
            var informed: Set<RaftNodeID> = []
            for peer in peers {
                let answer = try? await transport.client(peer.endpoint).doAction(
                    FlightAction(type: RaftWire.messageAction, body: body),
                    options: FlightCallOptions(timeout: .seconds(5)))
                if answer != nil { informed.insert(peer.id) }
            }
            eventLoop.execute { [informed] in
                self.isInforming = false
                guard self.records.withLockedValue({ $0.hello }) == hello else {
                    return self.informPeers()
                }
                self.unawarePeers.subtract(informed)
                self.unawarePeers.formIntersection(self.links.peers)
            }
        }
    }
}
