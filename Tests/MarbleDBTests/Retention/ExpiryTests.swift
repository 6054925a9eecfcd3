import MarbleArrow
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore
import Testing

@testable import MarbleDB

@Suite struct ExpiryTests {
    typealias Row = TimedTable.Row

    private static func sorted(_ rows: [Row]) -> [Row] {
        rows.sorted { ($0.id, $0.time ?? .min) < ($1.id, $1.time ?? .min) }
    }

    /// One replica writes its files at once, one only at the end, and one is restored from snapshots on the way.
    @Test(arguments: TimedTable.Kind.allCases, 1...3 as ClosedRange<UInt64>)
    func `replicas reach the same rows and files`(kind: TimedTable.Kind, seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let table = try TimedTable(kind)
        let (slow, disk) = (TimedTable.database(), VirtualFileSystem())
        var restored = TimedTable.database(on: disk)
        var model: [Row] = []
        for now in stride(from: Int64(0), to: 400, by: 4) {
            let rows = (0..<Int64.random(in: 1...70, using: &random)).map { offset in
                Row(
                    id: seed == 1 ? now * 20 + offset : .random(in: 0..<900, using: &random),
                    time: seed > 1 && random.next() % 40 == 0
                        ? nil : now - .random(in: 0..<Int64(seed * seed * 14), using: &random))
            }
            let isDelete = kind.isKeyed && random.next() % 8 == 0
            try table.write(rows, isDelete ? "delete" : "upsert")
            for row in rows {
                if kind.isKeyed { model.removeAll { $0.id == row.id } }
                if !isDelete { model.append(row) }
            }
            switch random.next() % 12 {
            case 0...4:
                let countBefore = model.count
                model.removeAll { $0.time ?? .max < now - 100 }
                #expect(try table.expire(at: now) == countBefore - model.count)
            case 5, 6:
                let runs = table.database.storage.tableFiles.map(\.file.runID)
                let runID = runs.randomElement(using: &random) ?? 1
                let addresses = (0..<(kind.partitionKey == nil ? 1 : 3)).map {
                    RunAddress(shard: $0, runID: runID)
                }
                try table.log.commit(CommandEncoder.rewriteRuns(addresses, id: table.table.writeID))
            case 7 where now % 3 == 0:
                try table.log.commit(table.database.commands.compactTableCommand(name: "t"))
            default: break
            }
            table.settle()
            for replica in [slow, restored] {
                _ = replica.apply(table.log.entries.filter { $0.index > replica.lastApplied })
            }
            guard now % 28 == 0 else { continue }
            while restored.runFileJobs() {}
            let (snapshot, index) = (try SnapshotChunks(of: restored), restored.lastApplied)
            restored = TimedTable.database(on: disk)
            try restored.restore(from: snapshot, index: index)
            for replica in [slow, restored] {
                #expect(replica.stateHash() == table.database.stateHash())
            }
        }
        #expect(
            try kind == .keyless
                ? table.rows == model : Self.sorted(table.rows) == Self.sorted(model))
        for replica in [slow, restored] {
            TimedTable.settle(replica)
            #expect(replica.failure == nil)
            #expect(replica.stateHash() == table.database.stateHash())
            #expect(TimedTable.files(replica) == table.files)
        }
    }

    @Test(arguments: [TimedTable.Kind.keyless, .keyed])
    func `a snapshot during a rewrite has the rows that expired meanwhile`(kind: TimedTable.Kind)
        throws
    {
        let table = try TimedTable(kind)
        for start in [0, 100, 200] as [Int64] {
            try table.write(TimedTable.ascending(start..<start + 100))
        }
        table.settle()
        try table.expire(at: 130)
        try table.log.commit(table.database.commands.compactTableCommand(name: "t"))
        try table.expire(at: 250)
        let restored = TimedTable.database(on: table.disk)
        try restored.restore(
            from: SnapshotChunks(of: table.database), index: table.database.lastApplied)
        for database in [table.database, restored] {
            while database.runFileJobs() {}
            database.storage.placeFiles()
            #expect(try TimedTable.rows(database) == TimedTable.ascending(150..<300))
            #expect(database.storage.tableFiles.map(\.file.rowCount) == [270])
        }
    }

    @Test(arguments: [TimedTable.Kind.keyless, .keyed])
    func `whole files go without being read or rewritten`(kind: TimedTable.Kind) throws {
        let table = try TimedTable(kind)
        try table.set(["compression": "none"])
        // Enough for a table with a key to join eight files in one run.
        for start in stride(from: Int64(0), to: 1000, by: 100) {
            try table.write(TimedTable.ascending(start..<start + 100))
        }
        table.settle()
        let before = table.files
        // Reading the times in the first file would fail.
        let name = try #require(before.first { $0.hasPrefix("t1-r1-") })
        let file = try table.disk.open("tables/" + name, .readWrite)
        let end = try #require(TableDirectory.indexOffset(in: file.map()))
        try [UInt8](repeating: 0xAB, count: 64).withUnsafeBytes {
            try file.write($0, at: UInt64(end - 400))
        }
        let database = TimedTable.database(on: table.disk)
        try database.restore(
            from: SnapshotChunks(of: table.database), index: table.database.lastApplied)
        #expect(throws: DatabaseError.self) { try TimedTable.rows(database) }

        try table.expire(at: 750)
        _ = database.apply(Array(table.log.entries.suffix(1)))
        TimedTable.settle(database)
        #expect(try TimedTable.rows(database) == TimedTable.ascending(650..<1000))
        let after = TimedTable.files(database)
        #expect(after.count == 4 && Set(after).isSubset(of: before))
        #expect(database.storage.load.counters.writtenByteCount == 0)
    }

    @Test(arguments: [TimedTable.Kind.keyless, .keyed])
    func `rows may expire before their files are written`(kind: TimedTable.Kind) throws {
        let table = try TimedTable(kind)
        try table.write(TimedTable.ascending(0..<100))
        try table.expire(at: 140)
        let capture = try table.table.store.capture()
        table.database.runFileJobs()
        let runs = try capture.storedRuns()
        #expect(runs.map(\.rowCount) == [61])
        #expect(runs.first?.parts.first?.liveness.first?.prefix(6) == [0, 0, 0, 0, 0, 0xFF])
    }

    @Test func `an expiry invalidates a verdict, but not a transaction`() throws {
        let table = try TimedTable(.partitionedKeyed)
        let database = table.database
        try table.log.commit(database.commands.setLayoutCommand(ShardLayout(shardCount: 3)))
        try table.write(TimedTable.ascending(0..<10))
        let delete = try table.log.payload(
            TimedTable.batch(TimedTable.ascending(0..<1)), appMetadata: #"{"operation": "delete"}"#)
        var verdict = ReadSet(index: database.lastApplied)
        verdict.formUnion(WriteChecker(database).scope(of: PlannedWrite(command: delete)).tables)
        var transaction = ReadSet(index: database.lastApplied)
        transaction.tables = verdict.tables
        let expiry = CommandEncoder.expireRows(
            id: try table.table.writeID, at: TimedTable.time(105))
        let footprint = WriteFootprint([expiry], in: database.catalog.current)
        #expect(
            try [verdict, transaction].map {
                try ReadSetValidator($0, database).overlaps(footprint)
            } == [true, false])
        try table.log.commit(expiry)
        try database.checkApplied(against: transaction)
        #expect(throws: DatabaseError.self) { try database.checkApplied(against: verdict) }
    }

    @Test func `an expired key can be inserted again`() throws {
        let table = try TimedTable()
        try table.write(TimedTable.ascending(0..<100))
        try table.write(TimedTable.ascending(100..<150))
        #expect(try table.expire(at: 220) == 120)
        try table.write([Row(id: 5, time: 500), Row(id: 110, time: 500)], "insert")
        #expect(throws: DatabaseError.self) { try table.write([Row(id: 120, time: 500)], "insert") }
        #expect(try table.rows.count == 32)
    }

    @Test func `a pin keeps its rows, and its parts count only the live ones`() throws {
        let table = try TimedTable(.keyless)
        try table.write((0..<100).map { Row(id: $0, time: $0 % 2 == 0 ? 0 : 50) })
        table.settle()
        try table.expire(at: 110)
        var request = ScanRequest(table: "t")
        request.pinnedIndex = try table.log.commit(
            table.database.commands.pinCommand(for: .seconds(600))
        ).index
        #expect(try table.expire(at: 200) == 50)
        table.settle()
        #expect(table.files == [])
        request.part = .rows(10..<20)
        #expect(
            try TimedTable.rows(table.database, request).map(\.id)
                == Array(stride(from: 21, to: 41, by: 2)))
    }

    @Test func `a command that a longer period has overtaken removes nothing`() throws {
        let table = try TimedTable()
        try table.write(TimedTable.ascending(0..<10))
        let changedIndex = try table.table.description.changedIndex
        try table.set(["retention": "1 hour"])
        #expect(try table.expire(at: 200) == 0)
        try table.set(["retention": nil])
        #expect(try table.expire(at: 1 << 40) == 0)
        #expect(try table.table.description.changedIndex == changedIndex)
    }

    @Test(
        arguments: [
            (ArrowType.timestamp(.second, timezone: nil), 172_801),
            (.timestamp(.millisecond, timezone: "UTC"), 172_801_500),
            (.timestamp(.microsecond, timezone: "+02:00"), 172_801_500_001),
            (.timestamp(.nanosecond, timezone: nil), 172_801_500_001_000), (.date32, 2),
            (.date64, 172_800_000),
        ] as [(ArrowType, Int64)])
    func `the cut-off is rounded down to the column's unit`(type: ArrowType, cutoff: Int64) {
        let retention = TableOptions.Retention(period: .seconds(86400), column: "at")
        let time = CommitTime(microseconds: 3 * 86_400_000_000 + 1_500_001)
        #expect(
            retention.expiry(at: time, in: ArrowSchema([ArrowField("at", type)]))?.cutoff == cutoff)
    }

    @Test func `a cut-off before 1970 is rounded down, and one out of range removes nothing`() {
        let retention = TableOptions.Retention(
            period: .seconds(1000 * 365 * 86400 + 1), column: "at")
        let cutoffs = [ArrowType.date32, .timestamp(.nanosecond, timezone: nil)].map {
            retention.expiry(at: TimedTable.time(0), in: ArrowSchema([ArrowField("at", $0)]))?
                .cutoff
        }
        #expect(cutoffs == [-365_001, .min])
    }

    @Test(arguments: [TimedTable.Kind.partitionedKeyless, .partitionedKeyed])
    func `a shard that is fetched during an expiry loses the same rows`(kind: TimedTable.Kind)
        throws
    {
        let table = try TimedTable(kind, sealedRowCount: 1000)
        let (source, target) = (table.database, TimedTable.database(sealedRowCount: 1000))
        source.setNodeID(1)
        target.setNodeID(2)
        func catchUp() {
            _ = target.apply(table.log.entries.filter { $0.index > target.lastApplied })
        }
        try table.log.commit(source.commands.setLayoutCommand(ShardLayout(shardCount: 3)))
        for _ in 0..<3 { try table.write(TimedTable.ascending(0..<50)) }
        catchUp()
        target.localShards.drop(ShardSet(shard: 1), of: ShardLayout(shardCount: 3))
        target.localShards.beginFetch(of: 1)
        var chunks: [ByteBuffer] = []
        try source.localShards.sections(of: 1).write { chunks.append($0) }
        // Only a node with all shards can tell that nothing is due.
        for (database, plannedCount) in [(source, 0), (target, 1)] {
            var planner = UpkeepPlanner(database)
            #expect(
                planner.commands(at: TimedTable.time(0), uptime: .zero, isLeader: true).isEmpty)
            #expect(planner.plannedExpiries.count == plannedCount)
        }
        #expect(try table.expire(at: 130) == 0, "the outcome can't depend on a node's shards")
        catchUp()
        try target.localShards.install(chunks, of: 1)
        #expect(try Set(TimedTable.rows(target)) == Set(TimedTable.ascending(30..<50)))
        #expect(target.stateHash() == source.stateHash())
    }
}
