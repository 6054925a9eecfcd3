internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleQuery
internal import NIOCore

/// Upserts a few keys without their identity column, and checks that each key keeps an identity of its own.
struct IdentityClient {
    let context: WorkloadContext
    let node: SimulatedCluster.Node
    let isPartitioned: Bool

    private static let written: ArrowSchema = ArrowSchema([
        ArrowField("k", .int64, nullable: false), ArrowField("note", .utf8),
    ])

    /// The model doesn't see staging tables.
    private var table: String {
        StagingTable.name("00000000\(KeyClient.marker)0000-00000000000\(isPartitioned ? 2 : 1)")
    }

    func upsert(_ draws: inout WorkloadDraws) async {
        var builder = ArrowRecordBatchBuilder(schema: Self.written)
        let first = draws.number(below: 8)
        for key in first...first + draws.number(below: 3) {
            builder.columns[0].append(.int(key * 8))
            builder.columns[1].append(.text(KeyClient.marker))
        }
        let (batch, id) = (builder.finish(), context.makeID())
        // The root's entry for a partitioned table has no rows, so only a stream's session can carry the marker.
        let isStream = isPartitioned || draws.oneIn(2)
        let rows: [ModelRow]? = await context.read(
            "an upsert that keeps identities", on: node,
            reasons: { _ in [.tableExists, .conflict] }
        ) { engine in
            if !engine.node.database.catalog.hasTable(named: table) {
                try await engine.catalog.apply(creation)
                try await engine.node.barrier.linearize()
            }
            if isStream {
                try await put(batch, session: "\(KeyClient.marker)\(id)", on: engine)
            } else {
                let write = TableWrite(table: table, operation: .upsert, rows: batch)
                try await engine.catalog.apply(.write([write], unchangedSince: nil, tables: nil))
            }
            try await engine.node.barrier.linearize()
            return try await engine.reads.state(of: [table]).modelRows(of: table, on: engine)
        }
        if let rows { check(rows) }
    }

    private func put(_ batch: ArrowRecordBatch, session: String, on engine: Engine) async throws {
        let writer = StreamWriter(
            StreamRequest(table: table, schema: StreamMessage(schema: Self.written).header),
            to: engine.streams)
        defer { writer.cancel() }
        let options = ByteBuffer(string: #"{"session": "\#(session)", "sequence": 1}"#)
        try await writer.write(StreamMessage(batch: batch, appMetadata: options))
        _ = try await writer.receipt()
    }

    private func check(_ rows: [ModelRow]) {
        context.history.count("upserts that keep identities")
        let seen = context.identifiedRows[table, default: []].union(rows)
        context.identifiedRows[table] = seen
        if ["k", "id"].contains(where: { role in Set(seen.map { $0[role] }).count < seen.count }) {
            context.cluster.fail("an identity has changed or repeats: \(seen.map(\.text).sorted())")
        }
    }

    private var creation: CatalogChange {
        var id = ArrowField("id", .int64, nullable: false)
        id.identity = ColumnIdentity(
            KeyClient.sequence(isPartitioned ? "partitioned" : "ordinary"), always: true)
        let schema = ArrowSchema(
            Self.written.fields + [id], metadata: isPartitioned ? ["marble.partition_by": "k"] : [:]
        )
        return .create(table: table, schema: schema, primaryKey: ["k"])
    }
}
