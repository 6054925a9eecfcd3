internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleMetrics
internal import MarbleRaft

/// A node's view of the shards, for the system flight `shards`, health and metrics.
struct ShardReport {
    private let statuses: [RaftStatus]
    private let sizes: [(rowCount: Int, byteCount: Int)]

    static let schema = ArrowSchema([
        ArrowField("shard", .uint32, nullable: false),
        ArrowField("group", .uint64, nullable: false),
        ArrowField("leader", .uint64),
        ArrowField("replicas", .list(ArrowField("item", .uint64)), nullable: false),
        ArrowField("rows", .uint64, nullable: false),
        ArrowField("bytes", .uint64, nullable: false),
        ArrowField("term", .uint64, nullable: false),
        ArrowField("first_index", .uint64, nullable: false),
        ArrowField("commit_index", .uint64, nullable: false),
        ArrowField("healthy", .bool, nullable: false),
        ArrowField("reason", .utf8),
    ])

    private static let remedy = "check that a majority of the nodes is up and reachable"

    init(_ raft: RaftServer, _ database: Database) async throws {
        statuses = try await raft.shards?.statuses ?? []
        var sizes = statuses.map { _ in (rowCount: 0, byteCount: 0) }
        for (shard, size) in database.shardSizes.enumerated() where !sizes.isEmpty {
            sizes[shard % sizes.count].rowCount += size.rowCount
            sizes[shard % sizes.count].byteCount += size.byteCount
        }
        self.sizes = sizes
    }

    /// Nil without shards.
    static func health(of raft: RaftServer) -> HealthStatus? {
        guard let leaders = raft.shards?.leaders, !leaders.isEmpty else { return nil }
        let leaderless = leaders.indices.filter { leaders[$0] == nil }.map(String.init)
        guard !leaderless.isEmpty else { return .healthy }
        return .unhealthy(
            reason:
                "no leader is known for shard\(leaderless.count == 1 ? "" : "s") \(leaderless.joined(separator: ", ")); \(remedy)"
        )
    }

    func rows() throws -> ArrowRecordBatch {
        var rows = ArrowRecordBatchBuilder(schema: Self.schema)
        for (shard, status) in statuses.enumerated() {
            let values: [ArrowValue] = [
                .uint(UInt64(shard)), .uint(status.groupID),
                status.leader.map { .uint($0.nodeID) } ?? .null,
                .list(status.members.map { .uint($0.nodeID) }),
                .uint(UInt64(sizes[shard].rowCount)), .uint(UInt64(sizes[shard].byteCount)),
                .uint(status.term), .uint(status.firstIndex), .uint(status.commitIndex),
                .bool(status.leader != nil),
                status.leader == nil ? .text("no leader is known; \(Self.remedy)") : .null,
            ]
            for (column, value) in values.enumerated() { rows.columns[column].append(value) }
        }
        return try rows.makeBatch()
    }

    var observations: [MetricObservation] {
        [
            MetricObservation("shards", Double(statuses.count)),
            MetricObservation("shard_leaders", Double(statuses.count { $0.role == .leader })),
            MetricObservation("shard_leaderless", Double(statuses.count { $0.leader == nil })),
        ]
            + sizes.enumerated().flatMap { shard, size in
                let dimensions = [("shard", String(shard))]
                return [
                    MetricObservation("shard_rows", Double(size.rowCount), dimensions: dimensions),
                    MetricObservation(
                        "shard_bytes", Double(size.byteCount), dimensions: dimensions),
                ]
            }
    }
}
