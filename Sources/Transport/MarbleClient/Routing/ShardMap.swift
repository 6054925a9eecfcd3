internal import Foundation
internal import MarbleFlight
internal import NIOCore

/// The result of the action `shard_map`.
struct ShardMap: Decodable, Sendable {
    struct Node: Decodable, Sendable, Hashable {
        var id: UInt64
        /// Where clients reach the node, as `host:port`.
        var endpoint: String
        /// Identifies the node's data directory; nil until the cluster has recorded it.
        var incarnation: String?
        var isDraining: Bool

        private enum CodingKeys: String, CodingKey {
            case id = "node_id"
            case endpoint = "client_endpoint"
            case incarnation
            case isDraining = "draining"
        }
    }

    struct Shard: Decodable, Sendable {
        var nodes: [UInt64]
    }

    /// The node that answered.
    var nodeID: UInt64
    var isDistributed: Bool
    var nodes: [Node]
    var splitCount: Int
    var shards: [Shard]
    /// These three are nil unless the request named a table. `partitionBy` is also nil for an ordinary table.
    var schema: Data?
    var primaryKey: [String]?
    var partitionBy: [String]?

    private enum CodingKeys: String, CodingKey {
        case nodeID = "node_id"
        case isDistributed = "distributed"
        case nodes
        case splitCount = "split_count"
        case shards
        case schema
        case primaryKey = "primary_key"
        case partitionBy = "partition_by"
    }

    /// Whether the map came from this node, rather than from another server at its address.
    func isFrom(_ node: Node) -> Bool {
        nodeID == node.id && node.incarnation != nil
            && nodes.contains { $0.id == node.id && $0.incarnation == node.incarnation }
    }
}

extension ShardMap {
    /// A node that takes longer to answer is one that calls should avoid.
    static var callOptions: FlightCallOptions { FlightCallOptions(timeout: .seconds(3)) }

    static func request(table: String?) throws(FlightError) -> FlightAction {
        let body = try JSONText.object(table.map { ["table": $0] } ?? [:])
        return FlightAction(type: "shard_map", body: ByteBuffer(string: body))
    }

    /// Nil if the action's result isn't a map.
    init?(_ results: [FlightResult]) {
        guard let body = results.first?.body,
            let map = try? JSONDecoder().decode(Self.self, from: Data(body.readableBytesView))
        else { return nil }
        self = map
    }
}
