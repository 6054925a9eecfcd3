package import MarbleRaft

/// Decides whether a node connects to each peer directly or through a third member, the relay.
///
/// Peers answer pings with the members that they reach. A link is broken if its peer is silent, another member still reaches that
/// peer, and a new connection fails. Nobody reaches a dead peer, and the kernel of a slow one accepts connections, so neither is
/// relayed to. Time is counted in ticks, so that a pause of this node doesn't count against its peers.
package struct PeerRoutes: Sendable {
    package enum Action: Sendable, Equatable {
        /// Send a ping on the Raft stream, and pass the answer to `answered`.
        case ping(RaftNodeID)
        /// Open a new direct connection in place of the previous probe's, and report its progress to `probed`.
        case probe(RaftNodeID, number: Int)
        /// Connect through `relay` from now on, or directly if it is nil. The present connections are closed if their route
        /// `hasFailed`, and otherwise drained.
        case route(RaftNodeID, relay: RaftNodeID?, hasFailed: Bool)
    }

    /// The peers that answer a node, in the order of their IDs.
    package struct Reach: Sendable, Equatable {
        package var direct: [RaftNodeID]
        package var relayed: [RaftNodeID]

        package init(direct: [RaftNodeID] = [], relayed: [RaftNodeID] = []) {
            (self.direct, self.relayed) = (direct, relayed)
        }
    }

    package enum ProbeProgress: Sendable {
        /// No connection could be opened.
        case failed
        /// The connection is open, but the peer's process hasn't answered on it.
        case accepted
        case answered
    }

    /// A running peer that this node can't reach directly.
    package struct BrokenLink: Sendable, Equatable {
        package var peer: RaftNodeID
        /// Nil if there is no route.
        package var relay: RaftNodeID?

        package init(peer: RaftNodeID, relay: RaftNodeID?) {
            (self.peer, self.relay) = (peer, relay)
        }
    }

    private struct Peer {
        let id: RaftNodeID
        var isOpen: Bool = false
        var answersPings: Bool = false
        /// The tick of the unanswered ping, or the first one without a stream.
        var silentSince: Int?
        /// The latest answer, and the tick of its ping.
        var answer: (reach: Reach, tick: Int)?
        var relay: RaftNodeID?
        var probe: (tick: Int, progress: ProbeProgress?)?
        var nextProbeTick: Int = 0
        /// The consecutive probes that were answered while there was a relay.
        var successCount: Int = 0
        /// The consecutive probes that failed while there was no relay to use.
        var failureCount: Int = 0
    }

    private static let pingTicks: Int = 2
    private static let probeTicks: Int = 3
    /// How long a route that accepts connections may fail to carry a stream, as with a broken proxy.
    private static let stallTicks: Int = 40
    /// Keeps the traffic off a flapping link.
    private static let successCountMin: Int = 3
    private static let failureCountMin: Int = 2

    /// In the order of their IDs.
    private var peers: [Peer] = []
    private var now: Int = 0

    package init() {}

    /// Pings are slightly more frequent than the connection's keepalive, and so replace it.
    package static func tickInterval(electionTimeout: Duration) -> Duration {
        max(electionTimeout * 9 / 20, .milliseconds(50))
    }

    // MARK: State

    /// This node's answer to a ping.
    package var reach: Reach {
        var reach = Reach()
        for peer in peers where isResponsive(peer) {
            if peer.relay == nil {
                reach.direct.append(peer.id)
            } else {
                reach.relayed.append(peer.id)
            }
        }
        return reach
    }

    package var brokenLinks: [BrokenLink] {
        peers.filter { $0.isOpen ? $0.relay != nil : $0.failureCount >= Self.failureCountMin }
            .map { BrokenLink(peer: $0.id, relay: $0.relay) }
    }

    package func relay(to peer: RaftNodeID) -> RaftNodeID? { peers.first { $0.id == peer }?.relay }

    // MARK: Events

    /// Adds a peer without a stream, or forgets what is known of it.
    package mutating func add(_ peer: RaftNodeID) {
        remove(peer)
        peers.append(Peer(id: peer, silentSince: now + 1))
        peers.sort { $0.id < $1.id }
    }

    package mutating func remove(_ peer: RaftNodeID) { peers.removeAll { $0.id == peer } }

    /// The peer has accepted a Raft stream. Earlier releases neither answer pings nor relay.
    package mutating func opened(_ peer: RaftNodeID, answersPings: Bool) {
        update(peer) {
            ($0.isOpen, $0.answersPings) = (true, answersPings)
            ($0.silentSince, $0.failureCount) = (nil, 0)
        }
    }

    /// The Raft stream has ended, or couldn't be opened.
    ///
    /// - Parameter isRejected: The peer itself has refused the stream, so another route wouldn't help.
    package mutating func closed(_ peer: RaftNodeID, isRejected: Bool) {
        update(peer) { [now] in
            ($0.isOpen, $0.answer) = (false, nil)
            $0.silentSince = isRejected ? nil : $0.silentSince ?? now + 1
        }
    }

    package mutating func answered(by peer: RaftNodeID, _ reach: Reach) {
        update(peer) {
            guard $0.isOpen, let tick = $0.silentSince.take() else { return }
            $0.answer = (reach, tick)
        }
    }

    package mutating func probed(_ peer: RaftNodeID, number: Int, _ progress: ProbeProgress) {
        update(peer) {
            guard let probe = $0.probe, probe.tick == number,
                probe.progress == nil || progress == .answered
            else { return }
            $0.probe = (number, progress)
        }
    }

    /// Call it with pauses of `tickInterval`.
    package mutating func tick() -> [Action] {
        now += 1
        var actions: [Action] = []
        for position in peers.indices {
            var peer: Peer = peers[position]
            let action: Action? = peer.relay == nil ? checkDirect(&peer) : checkRelayed(&peer)
            peers[position] = peer
            if let action { actions.append(action) }
        }
        // A probe's verdict needs answers that are newer than the probe.
        guard
            now.isMultiple(of: Self.pingTicks)
                || peers.contains(where: { $0.relay == nil && $0.probe != nil })
        else { return actions }
        for (position, peer) in peers.enumerated()
        where peer.isOpen && peer.answersPings && peer.silentSince == nil {
            peers[position].silentSince = now
            actions.append(.ping(peer.id))
        }
        return actions
    }

    // MARK: Decisions

    private func checkDirect(_ peer: inout Peer) -> Action? {
        guard let since = peer.silentSince, !isResponsive(peer),
            isReachedByOthers(peer.id, since: since)
        else {
            (peer.probe, peer.failureCount) = (nil, 0)
            return nil
        }
        guard let probe = peer.probe, probe.tick >= since else { return startProbe(&peer) }
        guard probe.progress == .failed || now >= probe.tick + Self.probeTicks,
            isReachedByOthers(peer.id, since: probe.tick)
        else { return nil }
        peer.probe = nil
        let isStalled: Bool = !peer.isOpen && now >= since + Self.stallTicks
        guard probe.progress != .answered, probe.progress != .accepted || isStalled else {
            peer.failureCount = 0
            return nil
        }
        guard let relay = relays(to: peer.id, since: probe.tick).first else {
            peer.failureCount += 1
            return nil
        }
        return route(&peer, through: relay, hasFailed: true)
    }

    private func checkRelayed(_ peer: inout Peer) -> Action? {
        if let probe = peer.probe, now >= probe.tick + Self.probeTicks {
            peer.probe = nil
            peer.successCount = probe.progress == .answered ? peer.successCount + 1 : 0
            if peer.successCount >= (peer.isOpen ? Self.successCountMin : 1) {
                return route(&peer, through: nil, hasFailed: false)
            }
        }
        if let since = peer.silentSince, let relay = peer.relay, !isResponsive(peer) {
            let usable: [RaftNodeID] = relays(to: peer.id, since: 0)
            if !usable.contains(relay) || !peer.isOpen && now >= since + Self.stallTicks {
                let next: RaftNodeID? = usable.first { $0 > relay } ?? usable.first
                // The only relay may just be slow, so it is kept while its stream is open.
                if next != nil || !peer.isOpen {
                    return route(&peer, through: next, hasFailed: true)
                }
            }
        }
        return peer.probe == nil ? startProbe(&peer) : nil
    }

    private func startProbe(_ peer: inout Peer) -> Action? {
        guard now >= peer.nextProbeTick else { return nil }
        (peer.probe, peer.nextProbeTick) = ((now, nil), now + Self.probeTicks)
        return .probe(peer.id, number: now)
    }

    private func route(_ peer: inout Peer, through relay: RaftNodeID?, hasFailed: Bool) -> Action {
        peer = Peer(id: peer.id, silentSince: now + 1, relay: relay)
        return .route(peer.id, relay: relay, hasFailed: hasFailed)
    }

    private func isResponsive(_ peer: Peer) -> Bool {
        peer.isOpen && now < (peer.silentSince ?? now) + Self.pingTicks
    }

    /// What a responsive peer has answered to a ping of `tick` or later.
    private func reach(of peer: Peer, since tick: Int) -> Reach? {
        guard isResponsive(peer), let answer = peer.answer, answer.tick >= tick else { return nil }
        return answer.reach
    }

    private func isReachedByOthers(_ target: RaftNodeID, since tick: Int) -> Bool {
        peers.contains {
            guard let reach = reach(of: $0, since: tick) else { return false }
            return reach.direct.contains(target) || reach.relayed.contains(target)
        }
    }

    /// Both halves of a route are direct, so routes can't form a loop.
    private func relays(to target: RaftNodeID, since tick: Int) -> [RaftNodeID] {
        peers.filter {
            $0.relay == nil && reach(of: $0, since: tick)?.direct.contains(target) == true
        }.map(\.id)
    }

    private mutating func update(_ peer: RaftNodeID, _ change: (inout Peer) -> Void) {
        if let position = peers.firstIndex(where: { $0.id == peer }) { change(&peers[position]) }
    }
}
