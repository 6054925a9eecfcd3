import MarbleArrow
import MarbleCluster
import MarbleDB
import MarbleEnvironment
import MarbleReplication
import NIOCore
import Testing

/// A partitioned table must behave like an ordinary table that receives the same writes.
@Suite struct PartitionedTableTests {
    typealias Row = DatabaseFixtures.Row

    /// A database with the table `t`, which can restart from its snapshot.
    private final class Node {
        private(set) var database: Database
        private let makeDatabase: () -> Database

        init(key: [String], partitionBy: String?, sealedRowCount: Int?) throws {
            let disk = VirtualFileSystem()
            makeDatabase = {
                sealedRowCount.map {
                    Database(
                        configuration: DatabaseConfiguration(), fileSystem: disk,
                        directory: "tables",
                        sealedRowCount: $0, hasThreads: false)
                } ?? Database()
            }
            database = makeDatabase()
            database.commands.setShardCount(5)
            let schema = ArrowSchema(
                DatabaseFixtures.schema.fields,
                metadata: partitionBy.map { ["marble.partition_by": $0] } ?? [:])
            try apply(
                database.createTableCommand(
                    name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema),
                    primaryKey: key))
        }

        /// Returns the number of changed rows; nil if the command was refused.
        @discardableResult
        func apply(_ command: ByteBuffer, pieces: [ByteBuffer] = []) throws -> Int? {
            var entry = RaftEntry(
                index: database.lastApplied + 1, term: 1, kind: .command, payload: command)
            entry.attachments = pieces
            guard case .done(let receipt) = try WriteOutcome(decoding: database.apply([entry])[0])
            else { return nil }
            return receipt.rowCount
        }

        func write(_ rows: [Row], operation: String, inPieces: Bool) throws -> Int? {
            let writer = try database.writer(
                table: "t", schemaMessage: DatabaseFixtures.schemaMessage(DatabaseFixtures.schema))
            let (header, body) = DatabaseFixtures.message(DatabaseFixtures.batch(rows))
            let metadata = ByteBuffer(string: #"{"operation": "\#(operation)"}"#)
            guard inPieces else {
                let command = try writer.encode(
                    dataHeader: header, dataBody: body, appMetadata: metadata)
                return try apply(#require(command))
            }
            let id = database.lastApplied
            let pieces = try writer.pieces(
                dataHeader: header, dataBody: body, appMetadata: metadata, streamID: id, seed: id)
            let write = try #require(pieces)
            return try apply(write.command, pieces: write.pieces.map(\.payload))
        }

        func restart() throws {
            while database.runFileJobs() {}
            let (snapshot, index) = (try SnapshotChunks(of: database), database.lastApplied)
            let hash = database.stateHash()
            database.close()
            database = makeDatabase()
            try database.restore(from: snapshot, index: index)
            database.snapshotsKept([index])
            #expect(database.stateHash() == hash)
        }

        func rows(_ request: ScanRequest) throws -> [Row] {
            try LoggedDatabase.rows(database, request)
        }
    }

    private static let regions = ["eu", "us", "a region with a long name"]

    /// Writes random rows to both nodes, and sometimes writes files, compacts or restarts.
    private func step(
        _ partitioned: Node, _ ordinary: Node, operations: [String], _ random: inout SeededGenerator
    ) throws {
        let operation = operations[Int(random.next() % UInt64(operations.count))]
        let rows = (0..<Int.random(in: 0...(operation == "insert" ? 4 : 60), using: &random)).map {
            _ in
            Row(
                region: Self.regions[Int(random.next() % 3)],
                id: .random(in: -20..<130, using: &random),
                price: Double(random.next() % 1_000_000))
        }
        let written = try partitioned.write(
            rows, operation: operation, inPieces: random.next() % 4 > 0)
        #expect(try written == ordinary.write(rows, operation: operation, inPieces: false))
        switch random.next() % 10 {
        case 0..<3: partitioned.database.runFileJobs(merges: .random(using: &random))
        case 3: try partitioned.apply(partitioned.database.commands.compactTableCommand(name: "t"))
        case 4: try partitioned.restart()
        default: break
        }
    }

    @Test(arguments: ["id", "region", "region,id"], [nil, 50, 300] as [Int?])
    func `a table with a key returns the same rows`(partitionBy: String, sealedRowCount: Int?)
        throws
    {
        var random = SeededGenerator(seed: UInt64(partitionBy.count + (sealedRowCount ?? 0)))
        let key = ["region", "id"]
        let partitioned = try Node(
            key: key, partitionBy: partitionBy, sealedRowCount: sealedRowCount)
        let ordinary = try Node(key: key, partitionBy: nil, sealedRowCount: nil)
        #expect(partitioned.database.catalog.isPartitioned(table: "t"))
        for _ in 0..<40 {
            try step(
                partitioned, ordinary, operations: ["upsert", "upsert", "insert", "delete"], &random
            )
            let id = Int.random(in: -20..<130, using: &random)
            for condition in [
                nil, "id = \(id)", "region = 'us' and id = \(id)",
                "region in ('eu', 'us') and id in (\(id), 7, 99)", "region = 'eu' and id >= \(id)",
                "price < 300000",
            ] {
                var request = ScanRequest(table: "t")
                request.condition = condition
                if random.next() % 3 == 0 { request.order = .keyDescending }
                if random.next() % 3 == 0 { (request.offset, request.limit) = (abs(id) / 8, 20) }
                #expect(try partitioned.rows(request) == ordinary.rows(request), "\(request.json)")
            }
        }
        #expect(try ordinary.rows(ScanRequest(table: "t")).count > 50)
    }

    @Test(arguments: [nil, 50, 300] as [Int?])
    func `a table without a key returns the same rows in some order`(sealedRowCount: Int?) throws {
        var random = SeededGenerator(seed: UInt64(sealedRowCount ?? 0))
        let partitioned = try Node(key: [], partitionBy: "*", sealedRowCount: sealedRowCount)
        let ordinary = try Node(key: [], partitionBy: nil, sealedRowCount: nil)
        func counts(_ node: Node) throws -> [Row: Int] {
            try node.rows(ScanRequest(table: "t")).reduce(into: [:]) { $0[$1, default: 0] += 1 }
        }
        for _ in 0..<30 {
            try step(partitioned, ordinary, operations: ["upsert", "insert"], &random)
            #expect(try counts(partitioned) == counts(ordinary))
        }
        #expect(partitioned.database.catalog.shardSizes.count { $0.rowCount > 0 } > 1)
    }
}
