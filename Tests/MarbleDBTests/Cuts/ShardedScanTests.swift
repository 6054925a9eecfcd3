import MarbleArrow
import MarbleDB
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore
import Testing

@Suite struct ShardedScanTests {
    typealias Row = DatabaseFixtures.Row

    private let log = LoggedDatabase()
    private var database: Database { log.database }

    /// Creates the table `t` with 200 rows in 4 shards.
    private func fill(key: [String]) throws {
        database.commands.setShardCount(4)
        try log.commit(database.commands.setLayoutCommand(ShardLayout(shardCount: 4)))
        let schema = ArrowSchema(
            DatabaseFixtures.schema.fields,
            metadata: ["marble.partition_by": key.isEmpty ? "*" : key.joined(separator: ",")])
        try log.commit(
            database.createTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema), primaryKey: key))
        for start in stride(from: 0, to: 200, by: 20) {
            try log.write((start..<start + 20).map { Row(id: Int64($0), price: Double($0)) })
        }
    }

    private func request(_ members: String) throws -> ScanRequest {
        try ScanRequest(json: ByteBuffer(string: #"{"table": "t", \#(members)}"#))
    }

    private func failure(_ members: String) -> DatabaseError? {
        #expect(throws: DatabaseError.self) { try database.scan(request(members)) }
    }

    @Test func `a ticket's shards have the same rows after a split`() throws {
        try fill(key: ["id"])
        let tickets = try (0..<4).map { try request(#""shards": [\#($0)], "shard_count": 4"#) }
        let before = try tickets.map { try log.rows($0) }
        #expect(before.allSatisfy { !$0.isEmpty })
        #expect(before.joined().map(\.id).sorted() == Array(0..<200))
        try log.commit(
            database.commands.setLayoutCommand(ShardLayout(shardCount: 8, splitCount: 1)))
        #expect(try tickets.map { try log.rows($0) } == before)
        #expect(try tickets.map { try ScanRequest(json: ByteBuffer(string: $0.json)) } == tickets)
    }

    @Test(arguments: [
        #""shards": [0]"#, #""shard_count": 4"#, #""shards": [], "shard_count": 4"#,
        #""shards": [4], "shard_count": 4"#, #""shards": [-1], "shard_count": 4"#,
        #""shards": ["0"], "shard_count": 4"#, #""shards": 0, "shard_count": 4"#,
        #""shards": [0], "shard_count": 0"#, #""shards": [0], "shard_count": 65"#,
        #""shards": [0], "shard_count": 3"#, #""shards": [0], "shard_count": 8"#,
    ])
    func `shards that don't fit the table are refused`(members: String) throws {
        try fill(key: ["id"])
        #expect(failure(members)?.code == .invalidArgument)
    }

    @Test func `a local read fails only if it needs a missing shard`() throws {
        try fill(key: ["id"])
        let kept = try log.rows(request(#""shards": [0, 2, 3], "shard_count": 4"#))
        let dropped = try log.rows(request(#""shards": [1], "shard_count": 4"#))
        database.localShards.drop(ShardSet(shard: 1), of: database.shardLayout!)
        #expect(failure(#""limit": 1"#)?.reason == .shardUnavailable)
        #expect(failure(#""where": "id = \#(dropped[0].id)""#)?.reason == .shardUnavailable)
        #expect(try log.rows(request(#""where": "id = \#(kept[0].id)""#)) == [kept[0]])
        #expect(try log.rows(request(#""shards": [0, 2, 3], "shard_count": 4"#)) == kept)
        #expect(throws: DatabaseError.self) {
            try database.reader.rowCount(of: ScanRequest(table: "t"))
        }
        let keys = DatabaseFixtures.batch([dropped[0]]).select([1])
        let state = try database.reader.state(of: ["t"])
        #expect(throws: DatabaseError.self) {
            try database.reader.rows(withKeys: keys, of: "t", in: state)
        }
    }

    /// The plan of a request whose shards 0, 1 and 3 are on node 7, and whose shard 2 is local.
    private func plan(_ members: String) throws -> ShardedScanPlan {
        let state = try database.reader.state(of: ["t"])
        let sizes = try #require(state.holdings["t"]).sizes
        return try database.reader.plan(
            request(members), of: state,
            places: sizes.indices.map {
                .init(node: $0 == 2 ? nil : 7, rowCount: sizes[$0]?.rowCount ?? 0)
            })
    }

    @Test func `a scan resumes on a node that has not described the table`() throws {
        try fill(key: [])
        let request = try request(#""offset": 30"#)
        let plan = try database.reader.plan(
            request, of: database.reader.state(of: ["t"]),
            places: (0..<4).map { _ in .init(node: 7, rowCount: nil) })
        let rows = try plan.sources.flatMap { try log.rows($0.request) }
        #expect(try Array(rows.dropFirst(plan.offset)) == log.rows(request))
    }

    @Test func `a merge reads each node once, with the key and enough rows`() throws {
        try fill(key: ["id"])
        let plan = try plan(#""columns": ["price"], "offset": 5, "limit": 3"#)
        #expect(plan.combination == .keyOrder)
        #expect(plan.sources.map(\.node) == [7, nil])
        #expect(plan.sources.map { $0.request.shards?.shards.shards } == [[0, 1, 3], [2]])
        #expect(plan.sources.map(\.request.columns) == [["price", "id"], ["price", "id"]])
        #expect(plan.sources.map(\.request.limit) == [8, 8])
        #expect(plan.schema.fields.map(\.name) == ["price"])
    }

    @Test(arguments: [
        #""offset": 0"#, #""offset": 30, "limit": 100"#, #""offset": 199"#, #""limit": 0"#,
        #""offset": 9223372036854775807, "limit": 9223372036854775807"#, #""rows": [35, 170]"#,
        #""where": "id > 50", "offset": 30, "limit": 100"#,
    ])
    func `the sources of a table without a key have the rows of a local read`(members: String)
        throws
    {
        try fill(key: [])
        let plan = try plan(members)
        #expect(plan.combination == .sequence)
        let rows = try plan.sources.flatMap { try log.rows($0.request) }
        #expect(
            try Array(rows.dropFirst(plan.offset).prefix(plan.limit ?? .max))
                == log.rows(request(members)))
    }
}
