internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// The action `shard_map`, which lets a client call the nodes that store the rows it needs.
struct ShardMapAction: Sendable {
    let router: LeaderRouter

    /// `{"table"}` or `{}` → the data nodes, the nodes of each shard, and the table's keys.
    ///
    /// It is linearizable, so an answer also shows that this node can serve reads.
    func shardMap(_ reader: inout JSONObjectReader) async throws -> ByteBuffer {
        let name = try reader.string("table")
        try reader.finish()
        try await router.node.barrier.linearize()
        let database: Database = router.node.database
        let table = try name.map(database.table(named:))
        let members = try await router.raft().members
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
            writer.objects("nodes", nodes) { writer, node in
                writer.member("node_id", node.nodeID)
                let endpoint: Endpoint? = router.clientEndpoint(of: node.nodeID)
                writer.member("client_endpoint", endpoint?.description ?? node.endpoint)
                writer.member("incarnation", node.incarnationText.map(JSONValue.string) ?? .null)
                writer.member("draining", pool?.draining.contains(node.nodeID) ?? false)
            }
            writer.objects("shards", Array(0..<shardCount)) { writer, shard in
                let replicas = pool?.placements.map { $0[shard % $0.count].replicas }
                writer.member("shard", shard)
                writer.key("nodes")
                writer.array(nodes.map(\.nodeID).filter { replicas?.contains($0) ?? true }) {
                    $0.value($1)
                }
            }
        }
    }

    private static func write(_ table: TableDescription, to writer: inout JSONWriter) {
        writer.member("table", table.name)
        writer.member("schema", base64: ByteBuffer(encapsulating: table.schema))
        writer.member("primary_key", strings: table.primaryKey)
        writer.member("partition_by", strings: table.partitionColumns)
    }
}
