internal import Logging
internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import NIOConcurrencyHelpers

/// Where a node is in its life, as its clients see it.
enum NodeStage {
    /// No linearizable read has worked here yet.
    case starting
    case serving
    /// Calls that are open may finish; the node takes no others.
    case stopping
}

/// Tracks a node's stage, and reports its health.
final class NodeReadiness: Sendable {
    private static let pollInterval = Duration.milliseconds(20)

    let usage: ResourceUsage
    private let router: LeaderRouter
    private let stage = NIOLockedValueBox(NodeStage.starting)

    private var database: Database { router.node.database }

    init(_ router: LeaderRouter) {
        (self.router, usage) = (
            router, ResourceUsage(dataDirectory: router.configuration.dataDirectory)
        )
    }

    var isReady: Bool { ownHealth.isReady }

    /// The health of the node itself.
    var ownHealth: HealthReport {
        guard stage.withLockedValue({ $0 != .stopping }) else {
            return HealthReport(notServing: "the node is stopping; use another node")
        }
        var health = HealthReport(router)
        if var symptoms = health.condition {
            usage.add(to: &symptoms)
            health.condition = symptoms
        }
        return health
    }

    /// The same with the component `shards`, which doesn't affect readiness.
    var health: HealthReport {
        var health: HealthReport = ownHealth
        guard health.condition != nil, let state = try? PlacementState(router) else {
            return health
        }
        let assessment: ClusterAssessment = ClusterAssessment(
            ClusterFacts(state, router, own: health))
        guard !assessment.shards.isEmpty else { return health }
        let reasons: [String] =
            ShardFindings(assessment: assessment).findings.filter { $0.subject == "shards" }.map(
                \.text)
            + state.localFaults
        health.add("shards", failure: reasons.isEmpty ? nil : reasons.joined(separator: "; "))
        return health
    }

    /// Tries linearizable reads until one works: from then on the node is ready.
    func becomeReady() async {
        while stage.withLockedValue({ $0 == .starting }), !Task.isCancelled {
            if (try? await router.node.raft.readIndex()) != nil {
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
        let deadline = router.node.leader.deadline
        while stage.withLockedValue({ $0 == .starting }), !Task.isCancelled {
            guard database.failure == nil else { return false }
            let now = ContinuousClock.now
            let isPatient = now < start + router.configuration.electionTimeout
            guard now < deadline, isPatient || isConnectedToMajority else {
                router.node.logger.notice(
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
        guard let health = try? router.raft().health else { return false }
        let peers = health.filter { if case .peer = $0.key { true } else { false } }
        return peers.values.count(where: \.isHealthy) + 1 > (peers.count + 1) / 2
    }

    private var obstacles: String {
        health.failures.map { "\($0.name): \($0.reason)" }.joined(separator: "; ")
    }

    /// The node isn't ready from now on.
    func prepareToStop() { stage.withLockedValue { $0 = .stopping } }
}
