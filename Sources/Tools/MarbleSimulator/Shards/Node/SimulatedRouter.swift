internal import MarbleRaft
internal import MarbleReplication

/// Runs a process's `PeerRoutes`, as `PeerRouter` does in production. Pings and probes use TCP, so only a cut link or a frozen
/// process delays them. They draw no random numbers.
struct SimulatedRouter {
    private struct Stream {
        /// The process that has accepted it.
        weak var server: ShardProcess?
        var isPinged: Bool = false
        var silentTicks: Int = 0
    }

    private static let keepaliveTicks: Int = 7

    private(set) var routes = PeerRoutes()
    private var peers: [RaftNodeID] = []
    private var streams: [RaftNodeID: Stream] = [:]

    /// Ticks for as long as the process runs.
    static func start(in process: ShardProcess) {
        let interval: Duration = PeerRoutes.tickInterval(
            electionTimeout: process.world.profile.electionTimeout)
        process.world.after(VirtualNanoseconds(interval), in: process, isStep: false) {
            process.router.tick(in: process)
            start(in: process)
        }
    }

    private mutating func tick(in process: ShardProcess) {
        let world: ShardWorld = process.world
        setPeers(process.root.driver.members.members.map(\.nodeID).filter { $0 != process.id })
        for action in routes.tick() {
            switch action {
            case .ping(let peer): streams[peer]?.isPinged = true
            case .probe(let peer, let number):
                guard world.connects(process.id, to: peer, through: nil) else { continue }
                let progress: PeerRoutes.ProbeProgress? = world.process(of: peer).map {
                    $0.frozenUntil > world.now ? .accepted : .answered
                }
                routes.probed(peer, number: number, progress ?? .failed)
            case .route(let peer, let relay, let hasFailed):
                let route: String = relay.map { "through node \($0)" } ?? "directly"
                world.note("node \(process.id) connects to node \(peer) \(route)")
                if relay != nil { world.meet(.linkRelayed) }
                streams[peer] = nil
                guard hasFailed else { continue }
                for connection in world.connections { connection.reset(from: process, to: peer) }
            }
        }
        for peer in peers { advanceStream(to: peer, in: process) }
    }

    private mutating func setPeers(_ members: [RaftNodeID]) {
        guard members != peers else { return }
        for peer in peers where !members.contains(peer) {
            routes.remove(peer)
            streams[peer] = nil
        }
        for peer in members where !peers.contains(peer) { routes.add(peer) }
        peers = members
    }

    private mutating func advanceStream(to peer: RaftNodeID, in process: ShardProcess) {
        let world: ShardWorld = process.world
        let server: ShardProcess? = world.process(of: peer)
        guard world.connects(process.id, to: peer, through: routes.relay(to: peer)),
            server?.frozenUntil ?? 0 <= world.now
        else {
            streams[peer]?.silentTicks += 1
            if streams[peer]?.silentTicks == Self.keepaliveTicks { closeStream(to: peer) }
            return
        }
        guard let server else { return closeStream(to: peer) }
        if streams[peer]?.server !== server {
            routes.opened(peer, answersPings: true)
        } else if streams[peer]?.isPinged == true {
            routes.answered(by: peer, server.router.routes.reach)
        }
        streams[peer] = Stream(server: server)
    }

    private mutating func closeStream(to peer: RaftNodeID) {
        streams[peer] = nil
        routes.closed(peer, isRejected: false)
    }
}

extension ShardWorld {
    /// Whether a route carries packets in both directions.
    func connects(_ node: RaftNodeID, to peer: RaftNodeID, through relay: RaftNodeID?) -> Bool {
        guard let relay else {
            return network.carries(from: node, to: peer) && network.carries(from: peer, to: node)
        }
        return process(of: relay)?.frozenUntil ?? .max <= now
            && connects(node, to: relay, through: nil) && connects(relay, to: peer, through: nil)
    }

    /// How long a message takes on a route; nil if it is lost.
    func delay(from node: RaftNodeID, to peer: RaftNodeID, through relay: RaftNodeID?)
        -> VirtualNanoseconds?
    {
        guard let relay else { return network.delay(from: node, to: peer) }
        guard connects(node, to: peer, through: relay),
            let first = network.delay(from: node, to: relay)
        else { return nil }
        return network.delay(from: relay, to: peer).map { first + $0 }
    }
}
