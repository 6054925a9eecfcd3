/// What an observer, either a node or the command line, has learned about a cluster. `ClusterAssessment` judges it.
package struct ClusterFacts: Sendable {
    package struct Node: Sendable {
        package enum Presence: Sendable, Equatable {
            case running
            /// With the error of the observer's call, if it made one.
            case silent(String?)
            case refusing(String)
            /// Another node answers at the member's endpoint.
            case replaced(clusterID: String, nodeID: UInt64)
        }

        package let id: UInt64
        package let endpoint: String
        /// Whether the root's membership expects it to vote.
        package let isVoter: Bool
        package let isWitness: Bool
        package var presence: Presence = .running
        /// Nil if the observer only has the node's report to the leader.
        package private(set) var health: HealthReport?
        package var symptoms: HealthReport.Symptoms = HealthReport.Symptoms()
        /// The node's own view of the root; nil if it wasn't queried.
        package var root: (leader: UInt64?, term: Int64, hasEntries: Bool)?
        /// The shard in which it is furthest behind.
        package var shardLag: (shard: Int64, entryCount: Int64)?
        package var disk: (freeByteCount: UInt64, byteCount: UInt64)?
        /// Whether the planner would place a new replica on it.
        package var acceptsReplicas: Bool = true
        package var isDraining: Bool = false
        /// The time until the planner gives up on it; nil if the planner is not known to be counting.
        package var repairMilliseconds: Int64?
        /// False if its copies are unknown, in a distributed cluster.
        package var hasReported: Bool = true
        /// See `ClusterView.lastCopies(of:)`.
        package var lastCopies: [Int] = []
        var isEligible: Bool = true
        var isBehind: Bool = false

        package init(id: UInt64, endpoint: String, isVoter: Bool, isWitness: Bool) {
            (self.id, self.endpoint) = (id, endpoint)
            (self.isVoter, self.isWitness) = (isVoter, isWitness)
        }

        package mutating func read(_ health: HealthReport) {
            (self.health, symptoms) = (health, health.condition ?? symptoms)
        }

        var restartWarning: String? {
            ShardFindings.restartWarning("node \(id)", lastCopies: lastCopies)
        }

        func fails(_ component: String) -> Bool { health?.components[component]?.healthy == false }
    }

    package struct Shard: Sendable {
        var leader: UInt64?
        /// Nil if every node has the shard, and the root's voters vote in it.
        var placement: (replicas: [UInt64], holders: [UInt64], stale: [UInt64])?
        /// Former replicas, which vote until the shard has committed its new membership.
        var outgoing: [UInt64]

        package init(
            leader: UInt64?, placement: (replicas: [UInt64], holders: [UInt64], stale: [UInt64])?,
            outgoing: [UInt64] = []
        ) {
            (self.leader, self.placement, self.outgoing) = (leader, placement, outgoing)
        }
    }

    let clusterID: String
    var leader: UInt64?
    package var nodes: [Node]
    /// By number.
    package var shards: [Shard] = []
    /// The cluster's `shard_replicas`.
    package var replicaCount: Int = 1
    package var isPaused: Bool = false

    package init(clusterID: String, leader: UInt64?, nodes: [Node]) {
        (self.clusterID, self.leader, self.nodes) = (clusterID, leader, nodes)
    }

    var voters: [Node] { nodes.filter(\.isVoter) }
    var isDistributed: Bool { shards.first?.placement != nil }

    subscript(id: UInt64) -> Node? { nodes.first { $0.id == id } }
}
