internal import Logging
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// Where a node is in its life, as its clients see it.
enum NodeStage {
    /// No linearizable read has worked here yet.
    case starting
    case serving
    /// Calls that are open may finish; the node takes no others.
    case stopping
}

extension DatabaseFlightService {
    /// How long streams of writes may go on after the node was told to stop.
    private static let lastWritesLimit = Duration.seconds(2)
    private static let pollInterval = Duration.milliseconds(20)

    /// Tries linearizable reads until one works: from then on the node is ready.
    func becomeReady() async {
        while stage.withLockedValue({ $0 == .starting }), !Task.isCancelled {
            if let raft = try? raft(), (try? await raft.readIndex()) != nil {
                stage.withLockedValue { if $0 == .starting { $0 = .serving } }
            } else {
                try? await Task.sleep(for: Self.pollInterval)
            }
        }
    }

    /// Waits until the node is ready, but gives up after a while: whoever starts the nodes may wait for
    /// this one before starting the others that it needs.
    ///
    /// - Returns: false if the node stops before.
    func waitUntilReady() async -> Bool {
        let start = ContinuousClock.now
        let deadline = leaderDeadline
        while stage.withLockedValue({ $0 == .starting }), !Task.isCancelled {
            let now = ContinuousClock.now
            let isPatient = now < start + configuration.electionTimeout
            guard now < deadline, isPatient || isConnectedToMajority else {
                logger.notice(
                    "listening, but not ready: no linearizable read has succeeded yet",
                    metadata: ["waits_for": "\(obstacles)"])
                return true
            }
            try? await Task.sleep(for: Self.pollInterval)
        }
        return !Task.isCancelled && stage.withLockedValue { $0 != .stopping }
    }

    /// Whether the nodes that this one is connected to are enough for a leader.
    private var isConnectedToMajority: Bool {
        guard let health = try? raft().health else { return false }
        let peers = health.filter { if case .peer = $0.key { true } else { false } }
        return peers.values.count(where: \.isHealthy) + 1 > (peers.count + 1) / 2
    }

    private var obstacles: String {
        nodeHealth.components.compactMap { component in
            guard case .unhealthy(let reason) = component.status else { return nil }
            return "\(component.name): \(reason)"
        }.joined(separator: "; ")
    }

    /// The node stops: it isn't ready any more, and streams of writes end soon.
    func prepareToStop() {
        stage.withLockedValue { $0 = .stopping }
        gate.releaseAll()
        database.endSubscriptions("node \(nodeID) is stopping")
        let error = FlightError(
            .unavailable,
            "node \(nodeID) is stopping and accepts no more writes; write to another node")
        Task { [puts] in
            try? await Task.sleep(for: Self.lastWritesLimit)
            puts.end(error)
        }
    }
}
