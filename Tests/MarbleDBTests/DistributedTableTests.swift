import Foundation
import MarbleArrow
import MarbleEnvironment
import MarbleReplication
import NIOCore
import Synchronization
import TestTier
import Testing

@testable import MarbleDB
@testable import MarbleStore

/// Nodes that each have some shards must together behave like one ordinary table.
@Suite struct DistributedTableTests {
    typealias Row = DatabaseFixtures.Row

    private final class Node {
        let id: UInt64
        let disk = VirtualFileSystem()
        private(set) var database: Database!

        init(id: UInt64) {
            self.id = id
            open()
        }

        private func open() {
            database = Database(
                configuration: DatabaseConfiguration(), fileSystem: disk, directory: "tables",
                sealedRowCount: 120, hasThreads: false)
            database.setNodeID(id)
            database.commands.setShardCount(3)
        }

        var held: ShardSet { database.localShards.inventory.held }

        func finishJobs() { while database.runFileJobs() {} }

        func snapshot() throws -> SnapshotChunks {
            finishJobs()
            return try SnapshotChunks(of: database)
        }

        func restart() throws {
            let (snapshot, index, held) = (try snapshot(), database.lastApplied, held)
            database.close()
            open()
            try database.restore(from: snapshot, index: index)
            database.snapshotsKept([index])
            #expect(self.held == held)
        }

        func rows(of shard: Int) throws -> [Row] {
            var request = ScanRequest(table: "t")
            request.shards = ShardSelection(
                ShardSet(shard: shard), of: database.shardLayout!.shardCount)
            return try LoggedDatabase.rows(database, request)
        }

        func copy(_ files: [RaftStateFile], from source: Node) throws {
            for file in files {
                _ = try database.receivedByteCount(of: file)
                try database.receive(
                    source.database.readFile(file.name, at: 0, byteCountMax: .max), of: file, at: 0)
                try database.finishReceiving(file)
            }
        }
    }

    /// Four nodes, and a database with the same table that is never partitioned.
    private final class Cluster {
        let nodes = (1...4).map(Node.init)
        let model = LoggedDatabase()
        /// The nodes that don't apply the log at present.
        var absent: Set<UInt64> = []
        private var index: UInt64 = 0
        private var checksums: [String: ByteBuffer] = [:]

        var present: [Node] { nodes.filter { !absent.contains($0.id) } }
        var any: Database { present[0].database }
        var shardCount: Int { any.shardLayout!.shardCount }

        init(
            partitionBy: String? = "id", key: [String] = ["id"],
            fields: [ArrowField] = DatabaseFixtures.schema.fields
        ) throws {
            try model.create(primaryKey: key)
            let schema = ArrowSchema(
                fields,
                metadata: partitionBy.map { ["marble.partition_by": $0] } ?? [:])
            try apply(
                any.createTableCommand(
                    name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema),
                    primaryKey: key))
        }

        /// Leaves each shard on two nodes.
        func distribute() throws {
            try apply(any.commands.setLayoutCommand(ShardLayout(shardCount: 3)))
            for (position, node) in nodes.enumerated() {
                let kept = ShardSet(shards: (0..<3).filter { $0 == position || $0 + 1 == position })
                node.database.localShards.drop(
                    ShardSet.all(3).subtracting(kept), of: any.shardLayout!)
            }
        }

        func holder(of shard: Int) -> Node { present.first { $0.held[shard] }! }

        /// Applies an entry on all nodes, which must agree on its outcome.
        ///
        /// - Parameter losing: a node that gets no pieces.
        @discardableResult
        func apply(
            _ command: ByteBuffer, pieces: [(shard: Int, payload: ByteBuffer)] = [],
            losing: Node? = nil
        ) throws -> WriteOutcome {
            index += 1
            let outcomes = present.map { node in
                var entry = RaftEntry(index: index, term: 1, kind: .command, payload: command)
                let skipped = node === losing ? ShardSet.all(64) : node.database.skippedShards ?? []
                entry.attachments = pieces.map {
                    skipped[$0.shard]
                        ? RaftLink(shard: $0.shard, index: 1, term: 1).placeholder : $0.payload
                }
                return node.database.apply([entry])[0]
            }
            #expect(Set(outcomes).count == 1)
            #expect(present.allSatisfy { $0.database.failure == nil })
            for node in present { try node.database.expectCurrentCaptures() }
            return try WriteOutcome(decoding: outcomes[0])
        }

        /// As the leader does: asks a holder of each shard, and merges the answers.
        func verdicts(on writes: [PlannedWrite]) throws -> [Verdict?] {
            var merged: [Verdict?] = writes.map { _ in .accepted(rowCount: 0) }
            for shard in 0..<shardCount {
                let answers = try WriteChecker(holder(of: shard).database)
                    .verdicts(on: writes, shards: ShardSet(shard: shard), of: shardCount)
                merged = zip(merged, answers).map { known, answer in
                    answer.flatMap { known?.merged(with: $0) }
                }
            }
            return merged
        }

        @discardableResult
        func checkAndApply(
            _ command: ByteBuffer, pieces: [(shard: Int, payload: ByteBuffer)] = [],
            losing: Node? = nil
        ) throws -> Int? {
            var command = command
            let planned = PlannedWrite(command: command, pieces: pieces.map(\.payload))
            if WriteChecker(any).scope(of: planned).needsVerdict {
                command = try #require(verdicts(on: [planned])[0]).attached(to: command)
            }
            guard case .done(let receipt) = try apply(command, pieces: pieces, losing: losing)
            else { return nil }
            return receipt.rowCount
        }

        func writer(_ database: Database, _ operation: String = "upsert") throws -> TableWriter {
            try database.writer(
                table: "t",
                schemaMessage: DatabaseFixtures.schemaMessage(batch([], operation).schema))
        }

        /// A merge leaves out `live`.
        func batch(_ rows: [Row], _ operation: String) -> ArrowRecordBatch {
            DatabaseFixtures.batch(rows).select(operation == "merge" ? [0, 1, 2] : [0, 1, 2, 3])
        }

        /// Drops `live` and adds it again with a default, here and in the model.
        func replaceLastColumn(isNullable: Bool) throws {
            let kept = Array(DatabaseFixtures.schema.fields.prefix(3))
            for fields in [kept, kept + [ArrowField("live", .bool, nullable: isNullable)]] {
                func command(_ database: Database) throws -> ByteBuffer {
                    try database.commands.redefineTableCommand(
                        name: "t",
                        schemaMessage: DatabaseFixtures.schemaMessage(ArrowSchema(fields)),
                        renamed: [:], defaults: ArrowRecordBatch(["live": [false]]))
                }
                #expect(try checkAndApply(command(any)) == 0)
                _ = model.database.apply([
                    RaftEntry(
                        index: model.database.lastApplied + 1, term: 1, kind: .command,
                        payload: try command(model.database))
                ])
            }
        }

        func inline(_ rows: [Row], _ operation: String, for database: Database) throws -> ByteBuffer
        {
            let (header, body) = DatabaseFixtures.message(batch(rows, operation))
            return try writer(database, operation).encode(
                dataHeader: header, dataBody: body,
                appMetadata: ByteBuffer(string: #"{"operation": "\#(operation)"}"#))!
        }

        func record(_ rows: [Row], _ operation: String) throws -> LinkedWriteQueue.Write {
            let (header, body) = DatabaseFixtures.message(batch(rows, operation))
            return try writer(any, operation).pieces(
                dataHeader: header, dataBody: body,
                appMetadata: ByteBuffer(string: #"{"operation": "\#(operation)"}"#),
                streamID: index, seed: 7)!
        }

        func write(
            _ rows: [Row], _ operation: String = "upsert", inPieces: Bool = true,
            losing: Node? = nil
        ) throws {
            let written: Int?
            if inPieces, any.catalog.isPartitioned(table: "t") {
                let record = try record(rows, operation)
                written = try checkAndApply(record.command, pieces: record.pieces, losing: losing)
            } else {
                written = try checkAndApply(inline(rows, operation, for: any))
            }
            let entry = RaftEntry(
                index: model.database.lastApplied + 1, term: 1, kind: .command,
                payload: try inline(rows, operation, for: model.database))
            var expected: Int?
            if case .done(let receipt) = try WriteOutcome(
                decoding: model.database.apply([entry])[0])
            {
                expected = receipt.rowCount
            }
            #expect(written == expected)
        }

        func split(finishingJobs: Bool = true) throws {
            for node in present where finishingJobs { node.finishJobs() }
            let layout = any.shardLayout!
            try apply(
                any.commands.setLayoutCommand(
                    ShardLayout(
                        shardCount: 2 * layout.shardCount, splitCount: layout.splitCount + 1)))
        }

        /// Copies a shard while `meanwhile` writes.
        func fetch(_ shard: Int, to target: Node, meanwhile: () throws -> Void = {}) throws {
            let (source, local) = (holder(of: shard), target.database.localShards)
            local.beginFetch(of: shard)
            try meanwhile()
            source.finishJobs()
            let sections = try source.database.localShards.sections(of: shard)
            var chunks: [ByteBuffer] = []
            try sections.write { chunks.append($0) }
            try meanwhile()
            try target.copy(local.missingFiles(of: shard, in: chunks), from: source)
            try local.install(chunks, of: shard)
            local.endFetch(of: shard)
            withExtendedLifetime(sections) {}
        }

        /// Every copy of every shard has the right rows, and files with the same name have the same bytes.
        func check() throws {
            var all: [Row] = []
            for shard in 0..<shardCount {
                let copies = try present.filter { $0.held[shard] }.map { try $0.rows(of: shard) }
                #expect(Set(copies).count == 1)
                all += copies.first ?? []
            }
            #expect(
                try all.sorted { $0.id < $1.id }
                    == LoggedDatabase.rows(model.database).sorted { $0.id < $1.id })
            for node in present {
                for (_, file) in node.database.storage.tableFiles {
                    let bytes = try node.database.readFile(file.name, at: 0, byteCountMax: .max)
                    #expect(
                        checksums.updateValue(bytes, forKey: file.name) ?? bytes == bytes,
                        "\(file.name)")
                }
            }
        }
    }

    private static func rows(_ ids: some Sequence<Int>, price: Double = 1) -> [Row] {
        ids.map { Row(id: Int64($0), price: price) }
    }

    private func writeRandomly(_ cluster: Cluster, _ random: inout SeededGenerator) throws {
        let operation = ["upsert", "upsert", "insert", "delete"].randomElement(using: &random)!
        let ids = (0..<Int.random(in: 0...(operation == "insert" ? 3 : 50), using: &random)).map {
            _ in Int.random(in: 0..<600, using: &random)
        }
        try cluster.write(
            Self.rows(ids, price: Double(random.next() % 1000)), operation,
            inPieces: random.next() % 4 > 0)
    }

    @Test(arguments: tiered(quick: 3, slow: 1)...4 as ClosedRange<UInt64>)
    func `rows and counts survive moves, splits and restarts`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let cluster = try Cluster(partitionBy: seed == 4 ? nil : "id")
        for _ in 0..<12 { try writeRandomly(cluster, &random) }
        try cluster.distribute()
        if seed == 4 {
            for node in cluster.nodes { node.finishJobs() }
            try cluster.checkAndApply(
                cluster.any.commands.partitionTableCommand(name: "t", partitionBy: "id"))
        }
        for step in 0..<120 {
            try writeRandomly(cluster, &random)
            let (node, shard) = (
                cluster.nodes.randomElement(using: &random)!,
                Int.random(in: 0..<cluster.shardCount, using: &random)
            )
            switch random.next() % 12 {
            case _ where step % 45 == 44: try cluster.split()
            case 0..<3: node.database.runFileJobs(merges: .random(using: &random))
            case 3: try cluster.apply(cluster.any.commands.compactTableCommand(name: "t"))
            case 4: try node.restart()
            case 5, 6:
                guard !node.held[shard] else { break }
                try cluster.fetch(shard, to: node) {
                    for _ in 0..<3 { try writeRandomly(cluster, &random) }
                }
                #expect(node.held[shard])
            case 7, 8:
                guard cluster.nodes.count(where: { $0.held[shard] }) > 2 else { break }
                node.database.localShards.drop(ShardSet(shard: shard), of: cluster.any.shardLayout!)
            default: node.database.localShards.prepareSplit(of: cluster.any.shardLayout!)
            }
            if step % 10 == 9 { try cluster.check() }
        }
        #expect(cluster.shardCount == 12)
    }

    @Test(arguments: [true, false])
    func `merges and changes of columns survive moves, splits and restarts`(isNullable: Bool) throws
    {
        var random = SeededGenerator(seed: isNullable ? 5 : 6)
        let cluster = try Cluster()
        try cluster.distribute()
        try cluster.write(Self.rows(0..<500))
        func merge() throws {
            let ids: [Int] = (0..<4).map { _ in Int.random(in: 0..<550, using: &random) }
            try cluster.write(
                Self.rows(ids, price: Double(random.next() % 1000)), "merge",
                inPieces: random.next() % 4 > 0)
        }
        for step in 0..<40 {
            try cluster.write(Self.rows(step * 10..<step * 10 + 40, price: Double(step)))
            try merge()
            let node: Node = cluster.nodes[step / 2 % 4]
            let shard = Int.random(in: 0..<cluster.shardCount, using: &random)
            switch step % 5 {
            case _ where step == 21: try cluster.split()
            case 0: try cluster.replaceLastColumn(isNullable: isNullable)
            case 1: try node.restart()
            case 2: try cluster.apply(cluster.any.commands.compactTableCommand(name: "t"))
            default:
                guard !node.held[shard] else { break }
                try cluster.fetch(shard, to: node) { for _ in 0..<4 { try merge() } }
                #expect(node.held[shard])
            }
            if step % 4 == 3 { try cluster.check() }
        }
    }

    @Test func `a snapshot from after a change of columns leaves this node's copies stale`() throws
    {
        let cluster = try Cluster()
        try cluster.distribute()
        try cluster.write(Self.rows(0..<200))
        let (source, lagging) = (cluster.nodes[0], cluster.nodes[3])
        cluster.absent = [lagging.id]
        try cluster.replaceLastColumn(isNullable: true)
        try lagging.database.restore(from: source.snapshot(), index: source.database.lastApplied)
        cluster.absent = []
        #expect(lagging.held.isEmpty)
        try cluster.apply(
            cluster.any.commands.adoptShardsCommand(ShardSet(shard: 2), nodeID: lagging.id))
        try cluster.check()
    }

    @Test func `a shard that was captured before a change of columns is fetched again`() throws {
        let cluster = try Cluster()
        try cluster.distribute()
        try cluster.write(Self.rows(0..<400))
        let node: Node = cluster.nodes[0]
        try cluster.fetch(2, to: node) { try cluster.replaceLastColumn(isNullable: true) }
        #expect(!node.held[2])
        try cluster.fetch(2, to: node)
        #expect(node.held[2])
        try cluster.check()
    }

    @Test func `a copy that misses a piece is stale until it is fetched again`() throws {
        let cluster = try Cluster()
        try cluster.distribute()
        try cluster.write(Self.rows(0..<200))
        let node = cluster.nodes[3]
        try cluster.write(Self.rows(0..<200, price: 2), losing: node)
        #expect(node.held.isEmpty)
        #expect(node.database.localShards.inventory.staleIndexes == [2: node.database.lastApplied])
        #expect(throws: DatabaseError.self) { try node.rows(of: 2) }
        try cluster.fetch(2, to: node) { try cluster.write(Self.rows(300..<500), losing: node) }
        #expect(node.held.isEmpty)
        try cluster.fetch(2, to: node)
        #expect(node.held == ShardSet(shard: 2))
        try cluster.check()
    }

    /// Node 4 has shard 2. Node 1 gets it only for the table that is created while it fetches the shard.
    @Test func `a stale copy lacks the writes of the older tables that don't have it`() throws {
        let cluster = try Cluster()
        let creationIndex = cluster.any.lastApplied
        try cluster.distribute()
        let (target, replica) = (cluster.nodes[0], cluster.nodes[3])
        func create(_ name: String) throws {
            let schema = ArrowSchema(
                DatabaseFixtures.schema.fields, metadata: ["marble.partition_by": "id"])
            try cluster.apply(
                cluster.any.createTableCommand(
                    name: name, schemaMessage: DatabaseFixtures.schemaMessage(schema),
                    primaryKey: ["id"]))
        }
        func miss(_ name: String, on node: Node) throws -> UInt64 {
            let batch = DatabaseFixtures.batch(Self.rows(0..<200))
            let (header, body) = DatabaseFixtures.message(batch)
            let record = try cluster.any.writer(
                table: name, schemaMessage: DatabaseFixtures.schemaMessage(batch.schema)
            ).pieces(
                dataHeader: header, dataBody: body, appMetadata: ByteBuffer(),
                streamID: cluster.any.lastApplied, seed: 7)!
            try cluster.checkAndApply(record.command, pieces: record.pieces, losing: node)
            return node.database.lastApplied
        }
        let replicaIndex = try miss("t", on: replica)
        target.database.localShards.beginFetch(of: 2)
        try create("u")
        target.database.localShards.endFetch(of: 2)
        #expect(target.database.localShards.inventory.lackedIndexes == [2: creationIndex])
        let targetIndex = try miss("u", on: target)
        #expect(target.database.localShards.inventory.staleIndexes[2] == targetIndex)
        #expect(target.database.localShards.inventory.lackedIndexes[2] == creationIndex)
        // The replica has no copy of the new table either, but lacks only later writes.
        #expect(replica.database.localShards.inventory.lackedIndexes == [2: replicaIndex])
    }

    @Test(arguments: [false, true])
    func `another node's snapshot keeps this node's copies only if they are current`(
        isChanged: Bool
    ) throws {
        let cluster = try Cluster()
        try cluster.distribute()
        try cluster.write(Self.rows(0..<200))
        let (source, lagging) = (cluster.nodes[0], cluster.nodes[3])
        cluster.absent = [lagging.id]
        if isChanged { try cluster.write(Self.rows(0..<200, price: 2)) }
        try cluster.apply(cluster.any.commands.unpinCommand(index: 0))
        #expect(try lagging.database.missingFiles(for: source.snapshot()).isEmpty)
        try lagging.database.restore(from: source.snapshot(), index: source.database.lastApplied)
        cluster.absent = []
        #expect(lagging.held == (isChanged ? [] : ShardSet(shard: 2)))
        #expect(lagging.database.localShards.inventory.present == ShardSet(shard: 2))
        try cluster.write(Self.rows(100..<400, price: 3))
        try cluster.check()
    }

    @Test func `a write that depends on an earlier one of its round gets no verdict`() throws {
        let cluster = try Cluster()
        try cluster.distribute()
        try cluster.write(Self.rows([1]))
        let writes = try [
            ([2], "upsert"), ([2], "insert"), ([1, 500], "delete"), ([1], "insert"),
            ([3], "insert"),
        ].map { ids, operation in
            let record = try cluster.record(Self.rows(ids), operation)
            return PlannedWrite(command: record.command, pieces: record.pieces.map(\.payload))
        }
        let counts = try cluster.verdicts(on: writes).map { try $0?.rowCount() }
        #expect(counts == [0, nil, 1, nil, 0])
    }

    @Test func `a merge's defaults don't hide it from a condition that is read in its round`()
        throws
    {
        var fields: [ArrowField] = DatabaseFixtures.schema.fields
        fields[3].metadata[ColumnDefault.metadataKey] = "true"
        let cluster = try Cluster(fields: fields)
        try cluster.distribute()
        try cluster.write([Row(id: 1, price: 1, live: false)])
        var reads = ReadSet(index: cluster.any.lastApplied)
        reads.add(
            scanOf: try cluster.any.catalog.outline(of: "t"), condition: "price > 5 and not live")
        let merge: ByteBuffer = try cluster.inline(
            Self.rows([1], price: 9), "merge", for: cluster.any)
        let upsert: ByteBuffer = try cluster.inline(Self.rows([2]), "upsert", for: cluster.any)
        let verdicts: [Verdict?] = try cluster.verdicts(on: [
            PlannedWrite(command: merge), PlannedWrite(command: upsert, reads: reads),
        ])
        #expect(verdicts.map { $0 != nil } == [true, false])
    }

    @Test func `a declared type that isn't in effect doesn't change the shards of a read`() throws {
        func shards(of fields: [ArrowField]) throws -> [ShardSet] {
            let cluster = try Cluster(partitionBy: "region", key: ["region"], fields: fields)
            try cluster.distribute()
            let command: ByteBuffer = try cluster.any.commands.unpinCommand(index: 0)
            return try (0..<10).map { digit in
                var reads = ReadSet(index: cluster.any.lastApplied)
                reads.add(
                    scanOf: try cluster.any.catalog.outline(of: "t"),
                    condition: "region = '\(String(repeating: "A", count: 31))\(digit)'")
                return WriteChecker(cluster.any).scope(
                    of: PlannedWrite(command: command, reads: reads)
                ).shards
            }
        }
        var fields: [ArrowField] = DatabaseFixtures.schema.fields
        let plain: [ShardSet] = try shards(of: fields)
        fields[0].metadata["marble.sql_type"] = "UUID"
        #expect(try shards(of: fields) == plain)
        #expect(plain.allSatisfy { $0.shards.count == 1 })
    }

    @Test func `an insert without a verdict is refused on every node`() throws {
        let cluster = try Cluster()
        try cluster.distribute()
        let record = try cluster.record(Self.rows([1]), "insert")
        guard case .failed(let error) = try cluster.apply(record.command, pieces: record.pieces)
        else {
            Issue.record("the insert was applied")
            return
        }
        #expect(error.reason == .tableAltered)
        try cluster.check()
    }

    @Test(arguments: [["id"], []])
    func `a batch from before a split has to be divided again`(key: [String]) throws {
        let cluster = try Cluster(partitionBy: key.first ?? "*", key: key)
        try cluster.distribute()
        let rows = Self.rows(0..<300)
        let record = try cluster.record(rows, "upsert")
        try cluster.split()
        #expect(WriteChecker(cluster.any).isOutdated(record.command))
        let divided = try cluster.writer(cluster.any).redivide(record, seed: 7)
        #expect(!WriteChecker(cluster.any).isOutdated(divided.command))
        #expect(try cluster.checkAndApply(divided.command, pieces: divided.pieces) == 300)
        #expect(try cluster.checkAndApply(record.command, pieces: record.pieces) == nil)
        let found = try (0..<6).flatMap { try cluster.holder(of: $0).rows(of: $0) }
        #expect(found.sorted { $0.id < $1.id } == rows)
    }

    @Test func `a prepared split gives the same files, also if rows change after the preparation`()
        throws
    {
        let cluster = try Cluster()
        try cluster.distribute()
        try cluster.write(Self.rows(0..<1000))
        let prepared = cluster.nodes[1]
        prepared.finishJobs()
        prepared.database.localShards.prepareSplit(of: cluster.any.shardLayout!)
        let files = prepared.database.catalog.current.sortedByID[0].store.capture().neededFiles
        #expect(!files.isEmpty && files.allSatisfy { $0.division.withLock { $0 != nil } })
        // Two results share their memory only if neither was computed again.
        let doubled = Partitioning(keyMask: 1, shardCount: 6, splitCount: 1)
        let bitmaps = try (0..<2).map { _ in
            try FileDivision(of: files[0], by: doubled).rows(of: 0)[0]
        }
        #expect(
            Set(bitmaps.map { $0.withUnsafeBytes(\.baseAddress) }).count == 1 && !bitmaps[0].isEmpty
        )
        try cluster.write(Self.rows(100..<300), "delete")
        try cluster.write(Self.rows(500..<550, price: 2))
        try cluster.split()
        #expect(files.allSatisfy { $0.division.withLock { $0 == nil } })
        for node in cluster.nodes { node.finishJobs() }
        try cluster.check()
    }

    @Test func `the flush that a move waits for overtakes those of other shards`() throws {
        let cluster = try Cluster()
        for ids in [0..<300, 300..<600] { try cluster.write(Self.rows(ids)) }
        let shards = try #require(cluster.any.catalog.current.sortedByID[0].store.capture().shards)
        let awaited = try #require(shards.captures[2].runs.last?.job)
        Thread.detachNewThread { _ = try? awaited.wait(.unlimited) }
        let deadline = ContinuousClock.now + .seconds(120)
        while !awaited.isUrgent, .now < deadline { sched_yield() }
        cluster.any.runFileJobs(merges: false)
        let flushed = cluster.any.storage.compactions.filter(\.mergedRunIDs.isEmpty).map(\.runID)
        let (first, second) = (1 as UInt64, awaited.runID)
        #expect(flushed == [first, second, first, first, second, second])
    }

    @Test func `after a split, the merges that a snapshot waits for run first`() throws {
        let cluster = try Cluster()
        try cluster.apply(cluster.any.commands.setLayoutCommand(ShardLayout(shardCount: 3)))
        for round in 0..<10 {
            try cluster.write(Self.rows((0..<130).map { $0 * 10 + round }))
            for node in cluster.nodes { while node.database.runFileJobs(merges: false) {} }
        }
        try cluster.split(finishingJobs: false)
        cluster.any.runFileJobs(merges: true)
        let merges = cluster.any.storage.compactions.filter { !$0.mergedRunIDs.isEmpty }
        let inputs = Set(merges.flatMap(\.mergedRunIDs))
        #expect(merges.prefix(6).count { inputs.contains($0.runID) } == 6)
    }

    @Test func `shards split while some replicas are still merging their files`() throws {
        let cluster = try Cluster()
        try cluster.distribute()
        for round in 0..<10 {
            try cluster.write(Self.rows((0..<130).map { $0 * 10 + round }))
            for node in cluster.nodes {
                while node.database.runFileJobs(merges: node.id.isMultiple(of: 2)) {}
            }
        }
        try cluster.split(finishingJobs: false)
        try cluster.write(Self.rows(100..<200, price: 2))
        for node in cluster.nodes { node.finishJobs() }
        try cluster.check()
        try cluster.write(Self.rows(150..<400, price: 3))
        for node in cluster.nodes { try node.restart() }
        try cluster.check()
    }

    @Test func `shards that still share a file after a split are read in key order`() throws {
        let cluster = try Cluster()
        try cluster.write(Self.rows(0..<1000))
        try cluster.apply(cluster.any.commands.setLayoutCommand(ShardLayout(shardCount: 3)))
        try cluster.split()
        let ids = try LoggedDatabase.rows(cluster.any).map(\.id)
        #expect(ids == Array(0..<1000))
    }

    @Test func `a file that shards share after a split is counted once`() throws {
        let cluster = try Cluster()
        try cluster.write(Self.rows(0..<1000))
        try cluster.apply(cluster.any.commands.setLayoutCommand(ShardLayout(shardCount: 3)))
        cluster.nodes[0].finishJobs()
        _ = cluster.any.maintain()
        let byteCount = try cluster.any.table(named: "t").byteCount
        try cluster.split()
        let files = cluster.any.storage.tableFiles.map(\.file)
        #expect(files.count == 3)
        #expect(files.reduce(0) { $0 + $1.rowCount } == 1000)
        #expect(files.allSatisfy { $0.liveCount == $0.rowCount })
        #expect(try cluster.any.table(named: "t").byteCount == byteCount)
    }

    @Test func `the partial file of a canceled move is removed`() throws {
        let cluster = try Cluster()
        try cluster.distribute()
        try cluster.write(Self.rows(0..<1000))
        let (source, target) = (cluster.holder(of: 0), cluster.nodes[3])
        source.finishJobs()
        var chunks: [ByteBuffer] = []
        try source.database.localShards.sections(of: 0).write { chunks.append($0) }
        let file = try #require(target.database.localShards.missingFiles(of: 0, in: chunks).first)
        _ = try target.database.receivedByteCount(of: file)
        try target.database.receive(
            source.database.readFile(file.name, at: 0, byteCountMax: 100), of: file, at: 0)
        func hasPart(keeping shards: ShardSet) throws -> Bool {
            target.database.localShards.keepFiles(of: shards)
            target.database.snapshotsKept([])
            return try target.disk.exists("tables/\(file.name).part")
        }
        #expect(try hasPart(keeping: ShardSet(shard: 0)))
        #expect(try !hasPart(keeping: []))
    }

    @Test func `shards gained by dropping the last table are not secured before a snapshot`() throws
    {
        let cluster = try Cluster(partitionBy: "id", key: ["id"])
        try cluster.distribute()
        let local = cluster.nodes[3].database.localShards
        local.beginSecuring()
        local.endSecuring()
        #expect(!local.inventory.held[0])
        _ = try cluster.checkAndApply(cluster.any.commands.dropTableCommand(name: "t"))
        #expect(local.inventory.held[0] && local.inventory.unsecured[0])
    }

    @Test func `a shard that a truncation completes is not secured before a snapshot`() throws {
        let cluster = try Cluster(partitionBy: "id", key: ["id"])
        try cluster.distribute()
        let local = cluster.nodes[3].database.localShards
        local.beginFetch(of: 0)
        let schema = try cluster.any.catalog.find("t").schemaMessage
        try cluster.apply(
            cluster.any.createTableCommand(name: "u", schemaMessage: schema, primaryKey: ["id"]))
        local.endFetch(of: 0)
        local.beginSecuring()
        local.endSecuring()
        #expect(!local.inventory.held[0])
        _ = try cluster.checkAndApply(cluster.any.commands.truncateTableCommand(name: "t"))
        #expect(local.inventory.held[0])
        #expect(local.inventory.unsecured == ShardSet(shard: 0))
    }

    @Test(arguments: [["id"], []], [false, true])
    func `small writes have the same effect when they are applied together`(
        key: [String], isDistributed: Bool
    ) throws {
        let (single, joined) = try (
            Cluster(partitionBy: key.first ?? "*", key: key),
            Cluster(partitionBy: key.first ?? "*", key: key)
        )
        if isDistributed { for cluster in [single, joined] { try cluster.distribute() } }
        var random = SeededGenerator(seed: 5)
        let writer = try single.writer(single.any)
        var index: UInt64 = 10
        for round in 0..<12 {
            if round == 6, isDistributed {
                for cluster in [single, joined] {
                    cluster.nodes[3].database.localShards.beginFetch(of: 0)
                }
            }
            let records = try (0..<40).map { _ in
                let ids = (0...random.next() % 8 / 6).map { _ in Int(random.next() % 200) }
                let (header, body) = DatabaseFixtures.message(
                    DatabaseFixtures.batch(Self.rows(ids, price: Double(round))))
                return try writer.pieces(
                    dataHeader: header, dataBody: body, appMetadata: ByteBuffer(), streamID: 1,
                    seed: random.next())!
            }
            for (one, other) in zip(single.nodes.map(\.database!), joined.nodes.map(\.database!)) {
                let skipped = one.skippedShards ?? []
                let entries = zip(index..., records).map { index, record in
                    var entry = RaftEntry(
                        index: index, term: 1, kind: .command, payload: record.command)
                    entry.attachments = record.pieces.map {
                        skipped[$0.shard]
                            ? RaftLink(shard: $0.shard, index: 1, term: 1).placeholder : $0.payload
                    }
                    return entry
                }
                // Records that carry their pieces have the same effect too.
                let mixed = entries.map { entry in
                    var entry = entry
                    guard !isDistributed, entry.index % 3 != 0 else { return entry }
                    for piece in exchange(&entry.attachments, with: []) {
                        RaftLinks.inline(piece, into: &entry.payload)
                    }
                    return entry
                }
                #expect(other.apply(mixed) == entries.flatMap { one.apply([$0]) })
                #expect(try Self.state(of: other) == Self.state(of: one))
            }
            index += 40
        }
        for (one, other) in zip(single.nodes, joined.nodes) {
            for node in [one, other] { node.finishJobs() }
            for node in [one, other] { node.database.storage.placeFiles() }
            #expect(
                one.database.storage.tableFiles.map(\.file.name)
                    == other.database.storage.tableFiles.map(\.file.name))
        }
        #expect(!joined.any.storage.tableFiles.isEmpty)
    }

    /// What a node has of the table: its counters, its rows by shard, and its changes.
    private static func state(of database: Database) throws -> [String] {
        let table = try database.catalog.find("t")
        let shards = try #require(table.store.capture().shards)
        let changes = try #require(database.changeFeed.changes(of: table.writeID, after: 9))
        return [
            "\(shards.ledger as Any) \(shards.changes) \(database.storage.memtableByteCount)",
            "\(shards.captures.map(\.rowCount)) \(shards.captures.map(\.version))",
        ]
            + changes.map {
                "\($0.index) \($0.byteCount) \($0.batchShards) \($0.missingShards) \($0.shardCount) "
                    + "\($0.batches.map { DatabaseFixtures.rows($0).map(\.id) })"
            }
    }

    @Test func `all nodes seal at the scaled limit, whichever shards they have`() throws {
        let cluster = try Cluster()
        func expectSeal(afterRowCount count: Int) throws {
            for (ids, unsealed) in [(1..<count, count - 1), (0..<1, 0)] {
                try cluster.write(Self.rows(ids))
                let counts: [Int] = try cluster.nodes.map {
                    try $0.database.catalog.find("t").store.changes.rowCount
                }
                #expect(counts == Array(repeating: unsealed, count: 4))
            }
        }
        try cluster.distribute()
        try expectSeal(afterRowCount: 120)
        try cluster.apply(
            cluster.any.commands.setMemtableScaleCommand(MemtableScale(shardCount: 3, heldCount: 1))
        )
        try expectSeal(afterRowCount: 360)
        try cluster.nodes[1].restart()
        try cluster.replaceLastColumn(isNullable: true)
        try expectSeal(afterRowCount: 360)
        try cluster.split()
        try expectSeal(afterRowCount: 360)
        try cluster.write(Self.rows(0..<200, price: 2))
        try cluster.apply(cluster.any.commands.setMemtableScaleCommand(.one))
        try expectSeal(afterRowCount: 120)
        try cluster.check()
    }

    @Test func `a published table leaves no memory accounted when it is dropped`() throws {
        let cluster = try Cluster(
            fields: DatabaseFixtures.schema.fields + [ArrowField("extra", .utf8)])
        try cluster.distribute()
        let staged = StagingTable.name("00000000-0000-0000-0000-000000000000")
        try cluster.apply(
            cluster.any.createTableCommand(
                name: staged, schemaMessage: cluster.any.catalog.find("t").schemaMessage,
                primaryKey: ["id"]))
        try cluster.checkAndApply(
            cluster.any.commands.publishTableCommand(
                Commit.Publication(stagingTable: staged, name: "t", isReplacing: true)))
        #expect(!cluster.any.catalog.hasTable(named: staged))
        try cluster.apply(cluster.any.dropTableCommand(name: "t"))
        #expect(cluster.any.storage.memtableByteCount == 0)
    }

    @Test func `a distributed database refuses a record that carries its piece`() throws {
        let cluster = try Cluster()
        let links = RaftLinks(rootTerm: 1, links: [])
        let write = try cluster.record(Self.rows(0..<1), "upsert")
        let inlined = links.appended(to: write.command, inlining: write.pieces[0].payload)
        let empty = links.appended(to: try cluster.record([], "upsert").command)
        #expect(!WriteChecker(cluster.any).isOutdated(inlined))
        try cluster.distribute()
        #expect(WriteChecker(cluster.any).isOutdated(inlined))
        #expect(!WriteChecker(cluster.any).isOutdated(empty))
    }

    @Test func `a stream that is open across a snapshot follows a later split`() throws {
        let cluster = try Cluster()
        try cluster.distribute()
        let (gateway, source) = (cluster.nodes[0], cluster.nodes[1])
        let writer = try cluster.writer(gateway.database)
        let record = try cluster.record(Self.rows(0..<300), "upsert")
        #expect(try gateway.database.missingFiles(for: source.snapshot()).isEmpty)
        try gateway.database.restore(from: source.snapshot(), index: source.database.lastApplied)
        try cluster.split()
        let divided = try writer.redivide(record, seed: 7)
        #expect(!WriteChecker(source.database).isOutdated(divided.command))
    }

    @Test func `a survivor's stale copy becomes the shard, and the other copies go`() throws {
        let cluster = try Cluster()
        try cluster.distribute()
        try cluster.write(Self.rows(0..<200))
        let survivor = cluster.nodes[3]
        let before = try survivor.rows(of: 2)
        try cluster.write(Self.rows(0..<200, price: 2), losing: survivor)
        try cluster.apply(
            cluster.any.commands.adoptShardsCommand(ShardSet(shard: 2), nodeID: survivor.id))
        #expect(cluster.nodes.map { $0.held[2] } == [false, false, false, true])
        #expect(try survivor.rows(of: 2) == before)
    }

    @Test(arguments: [false, true], [false, true])
    func `an adopted copy is secured only if it was current and secured`(
        isStale: Bool, wasSecured: Bool
    ) throws {
        let cluster = try Cluster()
        try cluster.distribute()
        let survivor = cluster.nodes[3]
        let local = survivor.database.localShards
        if wasSecured {
            local.beginSecuring()
            local.endSecuring()
        }
        #expect(local.inventory.secured[2] == wasSecured)
        try cluster.write(Self.rows(0..<200), losing: isStale ? survivor : nil)
        try cluster.apply(
            cluster.any.commands.adoptShardsCommand(ShardSet(shard: 2), nodeID: survivor.id))
        #expect(local.inventory.held[2])
        #expect(local.inventory.secured[2] == (wasSecured && !isStale))
    }

    @Test func `a subscription does not continue across the recovery of a shard`() throws {
        let cluster = try Cluster()
        try cluster.distribute()
        try cluster.write(Self.rows(0..<200))
        let survivor = cluster.nodes[3]
        let database: Database = survivor.database
        let before = database.lastApplied
        let subscription = try database.changes.subscribe(to: "t", columns: nil, after: before)
        try cluster.apply(
            cluster.any.commands.adoptShardsCommand(ShardSet(shard: 2), nodeID: survivor.id))
        let recovered = database.lastApplied
        #expect(throws: ChangeFeedError.shardsRecovered(recovered)) {
            try subscription.source(after: before)
        }
        _ = try subscription.source(after: recovered)
    }

    @Test func `a truncation counts the rows of all nodes`() throws {
        let cluster = try Cluster()
        try cluster.distribute()
        try cluster.write(Self.rows(0..<200))
        let held = cluster.nodes.map(\.held)
        #expect(
            try cluster.checkAndApply(cluster.any.commands.truncateTableCommand(name: "t")) == 200)
        #expect(cluster.nodes.map(\.held) == held)
    }

    @Test func `a verdict whose count could overflow is refused`() {
        #expect(throws: DatabaseError.self) {
            try Verdict(decoding: Verdict.accepted(rowCount: .max).encoded)
        }
    }

    @Test func `earlier releases refuse a log with the new commands`() throws {
        let commands = Database().commands
        let command = commands.setLayoutCommand(ShardLayout(shardCount: 12))
        #expect(Database.isIncompatible(command) && Database.needsPlacement(command))
        #expect(try !Database.needsPlacement(commands.unpinCommand(index: 1)))
    }
}
