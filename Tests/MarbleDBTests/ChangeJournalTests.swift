import MarbleArrow
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore
import Testing

@testable import MarbleDB

/// The durable change feed, as the state machine writes it and as subscribers read it.
@Suite struct ChangeJournalTests {
    typealias Row = DatabaseFixtures.Row

    private let disk = VirtualFileSystem()

    private func open(on other: VirtualFileSystem? = nil) -> Database {
        let database = Database(
            configuration: DatabaseConfiguration(), fileSystem: other ?? disk, directory: "tables",
            sealedRowCount: 50, hasThreads: false)
        database.commands.setShardCount(3)
        return database
    }

    private func create(isPartitioned: Bool = false, on other: VirtualFileSystem? = nil) throws
        -> LoggedDatabase
    {
        let log = LoggedDatabase(open(on: other))
        var metadata: ArrowMetadata = ["marble.keep_changes": "10 seconds"]
        if isPartitioned { metadata["marble.partition_by"] = "id" }
        let schema = ArrowSchema(DatabaseFixtures.schema.fields, metadata: metadata)
        try log.commit(
            log.database.createTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema), primaryKey: ["id"]
            ))
        return log
    }

    private func write(_ rows: [Row], at seconds: Int64, _ log: LoggedDatabase) throws {
        let payload = try log.payload(DatabaseFixtures.batch(rows))
        let stamped = CommitTime.stamp([payload], in: log.database) {
            CommitTime(microseconds: seconds * 1_000_000)
        }
        try log.commit(stamped[0])
    }

    @Test func `a refresh doesn't read the journal of a table that has taken its source's name`()
        throws
    {
        let log = try create()
        let database = log.database
        let schema = ArrowSchema(
            DatabaseFixtures.schema.fields, metadata: ["marble.keep_changes": "10 seconds"])
        try log.commit(
            database.createTableCommand(
                name: "u", schemaMessage: DatabaseFixtures.schemaMessage(schema), primaryKey: ["id"]
            ))
        let start = database.lastApplied
        try write([Row(id: 1, price: nil)], at: 1, log)
        let snapshot = try database.reader.state(of: ["t"])
        func changes() throws -> SourceChanges {
            try SourceChanges(
                of: MaterializedView.Source(table: "t", columns: ["id"]),
                for: MaterializedView(id: "id", name: "v", stagingTable: "s"), after: start,
                through: snapshot, in: database, clock: nil)
        }
        try log.commit(database.commands.renameTableCommand(name: "u", to: "v"))
        #expect(try changes().isComplete)
        for (old, new) in [("t", "other"), ("v", "t")] {
            try log.commit(database.commands.renameTableCommand(name: old, to: new))
        }
        #expect(try !changes().isComplete)
    }

    private struct Unwritten: Error {}

    /// Does what a gateway and the leader do for a commit in parts, and returns its index.
    private func commitInParts(_ rows: [Row], deleting ids: Range<Int64>, _ log: LoggedDatabase)
        throws -> RaftIndex
    {
        let database: Database = log.database
        var transaction = try DatabaseTransaction(database)
        try transaction.beginDraft(of: "t")
        for (operation, rows) in [
            (RowOperation.upsert, rows), (.delete, ids.map { Row(id: $0, price: nil) }),
        ]
        where !rows.isEmpty {
            let write = TableWrite(
                table: "t", operation: operation, rows: DatabaseFixtures.batch(rows))
            _ = try transaction.apply(transaction.converted(write))
        }
        func stage(_ source: DraftChanges.Source) throws -> StagedRowsReference.Part {
            var part = StagedRowsReference.Part()
            guard let batch = try source.next() else { return part }
            let name = StagingTable.name(node: 1, run: 1, number: UInt32(database.lastApplied))
            part.tableID = try log.commit(
                database.createTableCommand(
                    name: name, schemaMessage: DatabaseFixtures.schemaMessage(source.schema),
                    primaryKey: source.primaryKey)
            ).index
            try log.commit(log.payload(batch.with(schema: source.schema), table: name))
            (part.rowCount, part.byteCount) = (batch.rowCount, batch.byteCount)
            return part
        }
        var commit = try transaction.commit(reads: transaction.reads)
        let draft = commit.drafts[0]
        var reference = draft.reference(in: database)
        reference.rows = try stage(draft.writtenRows(batchByteCountMax: 1 << 20))
        reference.deletedKeys = try stage(draft.deletedKeys(batchByteCountMax: 1 << 20))
        commit.add(reference, for: draft)
        guard case .one(let payload) = try database.commands.entries(for: commit, streamID: 1)
        else { throw DatabaseError(.internalError, "a commit has several entries") }
        return try log.commit(payload).index
    }

    private struct Change: Equatable {
        var index: UInt64
        var id: Int64
        var previousPrice: Double?
        var seconds: Int64
    }

    private func changes(_ database: Database, after start: RaftIndex) throws -> [Change] {
        var options = ChangeOptions()
        (options.includesPrevious, options.includesCommitTime) = (true, true)
        let subscription = try database.changes.subscribe(
            to: "t", columns: ["id", "price"], after: start, options: options)
        guard case .journal(var merge) = try subscription.source(after: start) else { return [] }
        var found: [Change] = []
        var complete: RaftIndex = start
        while true {
            for rows in try database.changes.journalRows(in: merge.range, at: merge.demand) {
                merge.add(rows)
            }
            guard merge.demand.isEmpty else { throw Unwritten() }
            guard let stored = try merge.next() else { return found }
            for batch in try subscription.batches(ofJournal: stored, from: 0, through: 0) {
                let columns = batch.rows.columns
                let previous = try #require(columns[2].field("price"))
                for row in 0..<batch.rows.rowCount {
                    #expect(columns[5].uint64(at: row) > complete)
                    found.append(
                        Change(
                            index: columns[5].uint64(at: row), id: columns[0].int64(at: row),
                            previousPrice: columns[2].isNull(row) ? nil : previous.double(at: row),
                            seconds: columns[3].int64(at: row) / 1_000_000))
                }
            }
            complete = merge.completeIndex
        }
    }

    @Test(arguments: [false, true])
    func `changes from memory and from files come in order, also after a restore`(
        isPartitioned: Bool
    ) throws {
        let log = try create(isPartitioned: isPartitioned)
        var generator = SeededGenerator(seed: 1)
        var prices: [Int64: Double] = [:]
        var expected: [Change] = []
        for index in UInt64(2)...40 {
            let rows = (0..<Int.random(in: 1...30, using: &generator)).map { number in
                Row(
                    id: .random(in: 0..<90, using: &generator),
                    price: Double(100 * Int(index) + number))
            }
            try write(rows, at: Int64(index), log)
            for row in rows {
                expected.append(
                    Change(
                        index: index, id: row.id, previousPrice: prices[row.id],
                        seconds: Int64(index)))
                prices[row.id] = row.price
            }
            if index.isMultiple(of: 7) { log.database.runFileJobs() }
        }
        while log.database.runFileJobs() {}
        let restored = open()
        try restored.restore(from: SnapshotChunks(of: log.database), index: 40)
        #expect(restored.stateHash() == log.database.stateHash())
        #expect(restored.tables.map(\.name) == ["t"])
        for start in UInt64(0)...40 {
            let found = try changes(log.database, after: start)
            let wanted = expected.filter { $0.index > start }
            #expect(found.map(\.index) == wanted.map(\.index))
            #expect(Dictionary(grouping: found, by: \.id) == Dictionary(grouping: wanted, by: \.id))
            #expect(try changes(restored, after: start) == found)
        }
    }

    @Test func `replicas agree on a journal wherever its previous rows were stored`() throws {
        let log = try create()
        let text = String(repeating: "x", count: 100_000)
        for price in [nil, 1.0, 2.0] {
            try write(
                (0..<60).map { Row(region: text, id: $0, price: $0 == 3 ? nil : price) }, at: 1, log
            )
            while log.database.runFileJobs() {}
        }
        let other = Database(
            configuration: DatabaseConfiguration(), fileSystem: VirtualFileSystem(),
            directory: "tables", sealedRowCount: 50, hasThreads: false)
        _ = other.apply(log.entries)
        #expect(other.stateHash() == log.database.stateHash())
        #expect(
            other.catalog.current.sortedByID.map(\.store.changes)
                == log.database.catalog.current.sortedByID.map(\.store.changes))
    }

    @Test(arguments: [false, true])
    func `a commit in parts is applied before its changes are written, which are the same`(
        isPartitioned: Bool
    ) throws {
        let log = try create(isPartitioned: isPartitioned)
        let old = try create(isPartitioned: isPartitioned, on: VirtualFileSystem())
        old.database.setMemberFeatures {
            RaftFeatures.database.union(.replication).subtracting(.deferredJournals)
        }
        var index: RaftIndex = 0
        for each in [log, old] {
            try write((0..<90).map { Row(id: $0, price: 1) }, at: 1, each)
            try write([Row(id: 70, price: 2)], at: 2, each)
            index = try commitInParts(
                (60..<120).map { Row(id: $0, price: 3) }, deleting: -10..<20, each)
            try write([Row(id: 70, price: 4)], at: 3, each)
        }
        #expect(!old.database.changes.isWritingJournal(of: "t"))
        #expect(throws: Unwritten.self) { try changes(log.database, after: 0) }
        #expect(try changes(log.database, after: index).map(\.previousPrice) == [3])

        let hash = log.database.stateHash()
        let restored = open()
        try restored.restore(from: SnapshotChunks(of: log.database), index: index + 1)
        let prompt = open(on: VirtualFileSystem())
        for entry in log.entries {
            _ = prompt.apply([entry])
            prompt.runFileJobs()
        }
        let expected = try changes(old.database, after: 0)
        #expect(expected.count { $0.index == index } == 80)
        for database in [log.database, restored, prompt] {
            #expect(try changes(database, after: 0) == expected)
            _ = database.maintain()
            #expect(database.stateHash() == hash)
            #expect(journalFiles(database) == journalFiles(restored))
        }
    }

    private func journalFiles(_ database: Database) -> [String] {
        database.storage.tableFiles.filter { JournalSegmentName.isName($0.table) }.map(\.file.name)
    }

    @Test(arguments: [false, true], [Int64(0), 100])
    func `replicas agree on a commit in parts that expires before it is written`(
        isPartitioned: Bool, firstID: Int64
    ) throws {
        let log = try create(isPartitioned: isPartitioned)
        func expire() throws {
            for command in log.database.catalog.current.changeExpiries(
                at: CommitTime(microseconds: 1 << 40))
            {
                try log.commit(CommandEncoder.expireChanges(command))
            }
        }
        try write((0..<40).map { Row(id: $0, price: 1) }, at: 1, log)
        try expire()
        let index = try commitInParts([], deleting: firstID..<firstID + 30, log)
        try expire()
        #expect(log.database.changes.isWritingJournal(of: "t") == (firstID == 0))
        let prompt = open(on: VirtualFileSystem())
        for entry in log.entries {
            _ = prompt.apply([entry])
            prompt.runFileJobs()
        }
        #expect(prompt.stateHash() == log.database.stateHash())
        log.database.runFileJobs()
        _ = log.database.maintain()
        #expect(prompt.stateHash() == log.database.stateHash())
        #expect(!log.database.changes.isWritingJournal(of: "t"))
        try write([Row(id: 35, price: 2)], at: 2, log)
        #expect(try changes(log.database, after: index).map(\.previousPrice) == [1])
    }

    @Test func `a delete whose previous rows would be too large is refused`() throws {
        let log = try create()
        try write([Row(region: String(repeating: "x", count: 1 << 20), id: 0)], at: 1, log)
        let keys = DatabaseFixtures.batch((0..<2000).map { Row(id: $0) }).select([1])
        let error = #expect(throws: DatabaseError.self) {
            try log.commit(log.payload(keys, appMetadata: #"{"operation": "delete"}"#))
        }
        #expect(error?.code == .resourceExhausted)
        #expect(try log.rows().count == 1)
    }

    @Test func `commit times don't follow a clock that is behind`() throws {
        let log = try create()
        try write([Row(id: 1, price: 1)], at: 100, log)
        try write([Row(id: 1, price: 2)], at: 90, log)
        #expect(try changes(log.database, after: 0).map(\.seconds) == [100, 100])
    }

    @Test func `only changes beyond the period expire, and only their subscribers fail`() throws {
        let log = try create()
        for seconds in [Int64(100), 105, 112] { try write([Row(id: seconds)], at: seconds, log) }
        func expiries(at seconds: Int64) -> [ExpireChangesCommand] {
            log.database.catalog.current.changeExpiries(
                at: CommitTime(microseconds: seconds * 1_000_000))
        }
        #expect(expiries(at: 110).isEmpty)
        #expect(expiries(at: 116).map(\.index) == [3])
        try log.commit(CommandEncoder.expireChanges(expiries(at: 116)[0]))
        #expect(try changes(log.database, after: 3).map(\.id) == [112])
        #expect(throws: ChangeFeedError.expired(begin: 3)) { try changes(log.database, after: 2) }
        #expect(log.database.catalog.current.sortedByID.map(\.description.rowCount) == [3, 1])
        try log.commit(log.database.dropTableCommand(name: "t"))
        #expect(log.database.catalog.current.all.isEmpty)
        #expect(log.database.catalog.current.journals.isEmpty)
    }

    @Test func `changes outlive their period while expiry is suspended`() throws {
        let log = try create()
        try write([Row(id: 1)], at: 100, log)
        let later = CommitTime(microseconds: 200_000_000)
        log.database.catalog.withLock { $0.positions.apply([ExpirySuspension.begin], at: 2) }
        #expect(log.database.catalog.current.changeExpiries(at: later).isEmpty)
        log.database.catalog.withLock { $0.positions.apply([ExpirySuspension.end], at: 2) }
        #expect(log.database.catalog.current.changeExpiries(at: later).map(\.index) == [2])
    }

    @Test func `writes to a table without the option get no time`() throws {
        let log = try create()
        try log.create("u")
        let payload = try log.payload(DatabaseFixtures.batch([Row(id: 1)]), table: "u")
        #expect(CommitTime.stamp([payload], in: log.database) { .now } == [payload])
    }

    @Test func `a merge continues within an entry that takes several reads`() throws {
        let schema = ArrowSchema([ArrowField("index", .uint64)])
        func rows(_ shard: Int, _ indexes: [UInt64], isAll: Bool) throws -> JournalRows {
            let batch = try ArrowRecordBatch(schema: schema, columns: [ArrowArray(indexes)])
            return JournalRows(shard: shard, batches: [batch], isAll: isAll)
        }
        var merge = JournalMerge(
            JournalRange(segmentID: 0, end: 9, columns: [0]), after: 1, schema: schema,
            shardCount: 2)
        merge.add(try rows(0, [2, 5, 5], isAll: false))
        merge.add(try rows(1, [3, 5, 6], isAll: true))
        #expect(try merge.next()?.rowCount == 4)
        #expect(merge.completeIndex == 4)
        #expect(merge.demand == [JournalPosition(shard: 0, index: 5, offset: 2)])
        merge.add(try rows(0, [5], isAll: false))
        #expect(try merge.next()?.rowCount == 1)
        #expect(merge.demand == [JournalPosition(shard: 0, index: 5, offset: 3)])
        merge.add(JournalRows(shard: 0, batches: [], isAll: true))
        #expect(try merge.next()?.rowCount == 2)
        #expect(merge.completeIndex == 9)
    }

    @Test func `the record of effective entries forgets its oldest ranges`() {
        var effective = EffectiveEntries(after: 0)
        for index in UInt64(1)...10_000 { effective.add(2 * index...2 * index) }
        #expect(effective.begin > 0)
        #expect(
            (effective.begin + 1...20_001).allSatisfy {
                effective.contains($0) == $0.isMultiple(of: 2)
            })
    }
}
