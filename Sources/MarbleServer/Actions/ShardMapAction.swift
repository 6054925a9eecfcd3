internal import Foundation
internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleReplication
internal import NIOCore

/// The action `shard_map`, which lets a client call the nodes that store the rows it needs.
struct ShardMapAction: Sendable {
    let database: Database
    let barrier: ReadBarrier
    let router: LeaderRouter

    /// `{"table"}` or `{}` → the data nodes, the nodes of each shard, and the table's keys.
    ///
    /// It is linearizable, so an answer also shows that this node can serve reads.
    func shardMap(_ reader: JSONObjectReader) async throws -> ByteBuffer {
        var reader = reader
        let name = try reader.string("table")
        try reader.finish()
        try await barrier.linearize()
        let table = try name.map(database.table(named:))
        let raft = try router.raft()
        let members = try await raft.members
        let nodes = members.members.filter { !$0.isWitness }
        let pool = members.shardPool
        // The tables are split by another entry than the pool. Until both are applied, a shard is where its parent is.
        let layout = database.shardLayout
        let shardCount = layout?.shardCount ?? pool?.count ?? 0
        return JSONWriter.object { writer in
            writer.member("node_id", router.nodeID)
            writer.member("distributed", pool?.placements != nil)
            if let table { Self.write(table, to: &writer) }
            writer.member("shard_count", shardCount)
            writer.member("split_count", layout?.splitCount ?? 0)
            writer.key("nodes")
            writer.array(nodes) { writer, node in
                writer.object { writer in
                    writer.member("node_id", node.nodeID)
                    writer.member("client_endpoint", clientEndpoint(of: node, raft))
                    writer.key("incarnation")
                    if let incarnation = node.incarnationText {
                        writer.value(incarnation)
                    } else {
                        writer.null()
                    }
                    writer.member("draining", pool?.draining.contains(node.nodeID) ?? false)
                }
            }
            writer.key("shards")
            writer.array(Array(0..<shardCount)) { writer, shard in
                let replicas = pool?.placements.map { $0[shard % $0.count].replicas }
                writer.object { writer in
                    writer.member("shard", shard)
                    writer.key("nodes")
                    writer.array(nodes.map(\.nodeID).filter { replicas?.contains($0) ?? true }) {
                        $0.value($1)
                    }
                }
            }
        }
    }

    private func clientEndpoint(of node: RaftMembers.Member, _ raft: RaftServer) -> String {
        let configuration = router.configuration
        let endpoint =
            node.nodeID == router.nodeID
            ? configuration.advertisedEndpoint ?? configuration.endpoint
            : raft.clientEndpoint(of: node.nodeID)
        return endpoint?.description ?? node.endpoint
    }

    private static func write(_ table: TableDescription, to writer: inout JSONWriter) {
        writer.member("table", table.name)
        let schema = ByteBuffer(encapsulating: table.schema)
        writer.member("schema", Data(schema.readableBytesView).base64EncodedString())
        writer.key("primary_key")
        writer.array(table.primaryKey) { $0.value($1) }
        writer.key("partition_by")
        if let columns = table.partitionColumns {
            writer.array(columns) { $0.value($1) }
        } else {
            writer.null()
        }
    }
}
