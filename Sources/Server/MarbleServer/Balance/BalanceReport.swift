internal import Foundation
package import NIOCore

/// The result of the action `balance`: the nodes, the shards on them, and the moves between them.
package struct BalanceReport: Codable, Sendable {
    package struct Node: Codable, Sendable {
        package enum State: String, Codable, Sendable {
            case live, down
            /// Down for longer than `repair_after_ms`.
            case dead
            /// Being removed, whether it is live or not.
            case draining
        }

        package var nodeID: UInt64
        package var endpoint: String
        package var clientEndpoint: String
        @Nullable package var zone: String?
        package var state: State
        package var isLive: Bool
        /// Whether it votes in the root.
        package var isVoter: Bool
        package var isWitness: Bool
        package var replicaCount: Int
        package var leaderCount: Int
        @Nullable package var rowCount: UInt64?
        @Nullable package var byteCount: UInt64?
        @Nullable package var diskFreeByteCount: UInt64?
        @Nullable package var diskByteCount: UInt64?
        /// The time until its replicas are rebuilt elsewhere; nil if that is not scheduled.
        package var repairMilliseconds: Int64?
        package var acceptsReplicas: Bool?
        /// The shards whose last copy a restart of the node could lose; nil before version 0.6.
        package var lastCopies: [Int]?

        private enum CodingKeys: String, CodingKey {
            case endpoint, zone, state
            case nodeID = "node_id"
            case clientEndpoint = "client_endpoint"
            case isLive = "live"
            case isVoter = "voter"
            case isWitness = "witness"
            case replicaCount = "replicas"
            case leaderCount = "leaders"
            case rowCount = "rows"
            case byteCount = "bytes"
            case diskFreeByteCount = "disk_free_bytes"
            case diskByteCount = "disk_total_bytes"
            case repairMilliseconds = "repair_in_ms"
            case acceptsReplicas = "accepts_replicas"
            case lastCopies = "last_copies"
        }
    }

    package struct Shard: Codable, Sendable {
        package var shard: Int
        @Nullable package var leader: UInt64?
        package var replicas: [UInt64]
        package var learners: [UInt64]
        /// The live nodes with a current copy.
        package var holders: [UInt64]
        /// The live replicas whose copy has missed a write.
        package var stale: [UInt64] = []
        @Nullable package var rowCount: UInt64?
        @Nullable package var byteCount: UInt64?
        package var isHealthy: Bool
        /// False without a quorum, or without a holder.
        package var isAvailable: Bool
        /// Whether a majority of the replicas is live and has the rows on disk. Otherwise, all nodes retain their logs.
        package var isSecured = true
        @Nullable package var reason: String?
        /// The replicas that don't vote, or lack an intact, current copy. Like the counts, nil before version 0.4.
        package var missing: [UInt64]?
        package var copyCount: Int?
        package var spareCount: Int?
        /// The former replicas that may still vote; nil if there are none.
        package var outgoing: [UInt64]?

        private enum CodingKeys: String, CodingKey {
            case shard, leader, replicas, learners, holders, stale, reason, missing, outgoing
            case copyCount = "copies"
            case spareCount = "failures_tolerated"
            case rowCount = "rows"
            case byteCount = "bytes"
            case isHealthy = "healthy"
            case isAvailable = "available"
            case isSecured = "secured"
        }
    }

    package struct Move: Codable, Sendable {
        package enum State: String, Codable, Sendable, CaseIterable {
            case planned, copying, switching
        }

        package var shard: Int
        @Nullable package var from: UInt64?
        @Nullable package var to: UInt64?
        package var reason: String
        package var state: State
        package var copiedByteCount: UInt64
        package var byteCount: UInt64

        private enum CodingKeys: String, CodingKey {
            case shard, from, to, reason, state
            case copiedByteCount = "bytes"
            case byteCount = "bytes_total"
        }
    }

    package var isDistributed: Bool
    package var isPaused: Bool
    /// Whether the planner has nothing left to do, and every shard is led by the node that it chose.
    package var isBalanced: Bool
    package var shardCount: Int
    package var replicaCount: Int
    /// Nil if the node has not received a view from any leader since it started.
    @Nullable package var viewAgeMilliseconds: Int64?
    package var isViewCurrent: Bool
    package var nodes: [Node]
    package var shards: [Shard]
    package var moves: [Move]
    package var problems: [ShardProblem]
    /// Nil before version 0.4.
    package var assessment: AssessmentReport?

    private enum CodingKeys: String, CodingKey {
        case nodes, shards, moves, problems, assessment
        case isDistributed = "distributed"
        case isPaused = "paused"
        case isBalanced = "balanced"
        case shardCount = "shard_count"
        case replicaCount = "shard_replicas"
        case viewAgeMilliseconds = "view_age_ms"
        case isViewCurrent = "view_current"
    }
}

/// An optional that is encoded as `null`, instead of being omitted.
@propertyWrapper
package struct Nullable<Value: Codable & Sendable>: Codable, Sendable {
    package var wrappedValue: Value?

    package init(wrappedValue: Value?) { self.wrappedValue = wrappedValue }

    package init(from decoder: any Decoder) throws {
        wrappedValue = try decoder.singleValueContainer().decode(Value?.self)
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(wrappedValue)
    }
}

extension ByteBuffer {
    /// The JSON text of an action's result.
    package init(json result: some Encodable) throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        self.init(bytes: try encoder.encode(result))
    }
}
