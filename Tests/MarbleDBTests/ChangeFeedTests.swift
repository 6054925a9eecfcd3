import MarbleArrow
import MarbleRaft
import MarbleReplication
import NIOCore
import Testing

@testable import MarbleDB

/// What subscribers of a table see.
@Suite struct ChangeFeedTests {
    typealias Row = DatabaseFixtures.Row

    /// Changes as `operation index id price`.
    private func texts(_ batches: [ChangeSubscription.Batch]) -> [String] {
        batches.flatMap { batch in
            (0..<batch.rows.rowCount).map { row in
                let columns = batch.rows.columns
                let id = columns[1].isNull(row) ? "-" : "\(columns[1].int64(at: row))"
                let price = columns[2].isNull(row) ? "-" : "\(columns[2].double(at: row))"
                return "\(columns[4].string(at: row)) \(columns[5].uint64(at: row)) \(id) \(price)"
            }
        }
    }

    private func delete(_ ids: [Int64], _ log: LoggedDatabase) throws {
        try log.commit(
            log.payload(
                DatabaseFixtures.batch(ids.map { Row(id: $0) }).select([1]),
                appMetadata: #"{"operation": "delete"}"#))
    }

    @Test func `a batch reports an index only if no row up to it follows`() throws {
        var configuration = DatabaseConfiguration()
        configuration.scanBatchRowCountMax = 4
        let log = LoggedDatabase(Database(configuration: configuration))
        try log.create(primaryKey: ["id"])
        let subscription = try log.database.changes.subscribe(to: "t", columns: nil, after: 0)
        try log.write((0..<3).map { Row(id: $0) })
        try log.write((3..<5).map { Row(id: $0) })
        let (batches, _) = try subscription.next(after: subscription.startIndex)
        #expect(batches.map(\.rows.rowCount) == [2, 3])
        #expect(batches.map(\.index) == [subscription.startIndex, 3])
    }

    @Test func `each write that took effect is seen once, in order`() throws {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        try log.write([Row(id: 1, price: 1), Row(id: 2, price: 2)])
        let subscription = try log.database.changes.subscribe(to: "t", columns: nil, after: 0)
        try log.write([Row(id: 1, price: 3)])
        // Refused, as the key is there.
        #expect(throws: DatabaseError.self) {
            try log.write([Row(id: 2)], appMetadata: #"{"operation": "insert"}"#)
        }
        try delete([2, 9], log)
        try delete([9], log)
        let (batches, index) = try subscription.next(after: subscription.startIndex)
        #expect(
            texts(batches) == [
                "upsert 2 1 1.0", "upsert 2 2 2.0", "upsert 3 1 3.0", "delete 5 2 -",
                "delete 5 9 -",
            ])
        #expect(index == 6)
        #expect(batches.map(\.index) == [6])
        #expect(try subscription.next(after: index).batches.isEmpty)
        try log.write([Row(id: 4, price: 4)])
        #expect(texts(try subscription.next(after: index).batches) == ["upsert 7 4 4.0"])
        // From now on, and only some columns.
        let late = try log.database.changes.subscribe(
            to: "t", columns: ["price", "id"], after: nil)
        #expect(late.startIndex == 7)
        #expect(late.schema.fields.map(\.name) == ["price", "id", "_operation", "_index"])
        #expect(late.schema.fields.map(\.nullable) == [true, true, false, false])
    }

    @Test func `a transaction's changes come together`() throws {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        try log.create("u")
        let subscription = try log.database.changes.subscribe(to: "t", columns: nil, after: 0)
        let writes = [
            TableWrite(
                table: "t", operation: .upsert, rows: DatabaseFixtures.batch([Row(id: 1, price: 1)])
            ),
            TableWrite(
                table: "u", operation: .upsert, rows: DatabaseFixtures.batch([Row(id: 2, price: 2)])
            ),
            TableWrite(
                table: "t", operation: .insert, rows: DatabaseFixtures.batch([Row(id: 3, price: 3)])
            ),
        ]
        try log.commit(
            log.database.commands.transactionCommand(writes, unchangedSince: nil, tables: []))
        #expect(
            texts(try subscription.next(after: 0).batches) == ["insert 3 3 3.0", "upsert 3 1 1.0"])
    }

    @Test func `large changes come in batches that clients take, and say when they are whole`()
        throws
    {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        let subscription = try log.database.changes.subscribe(to: "t", columns: nil, after: 0)
        try log.write((0..<100_000).map { Row(id: $0, price: 1) })
        try log.write([Row(id: 1, price: 2)])
        var (index, batches): (RaftIndex, [ChangeSubscription.Batch]) = (0, [])
        while true {
            let next = try subscription.next(after: index)
            batches += next.batches
            if next.index == index { break }
            index = next.index
        }
        #expect(batches.reduce(0) { $0 + $1.rows.rowCount } == 100_001)
        #expect(batches.allSatisfy { $0.rows.rowCount <= 65536 && $0.rows.byteCount <= 4 << 20 })
        // A client that has only the first batch begins the entry anew.
        #expect(batches.first?.index == 0)
        #expect(batches.last?.index == 3)
    }

    @Test func `emptying a table is a change, dropping it is the end`() throws {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        let subscription = try log.database.changes.subscribe(to: "t", columns: nil, after: 0)
        try log.write([Row(id: 1, price: 1)])
        try log.commit(log.database.commands.truncateTableCommand(name: "t"))
        try log.write([Row(id: 2, price: 2)])
        #expect(
            texts(try subscription.next(after: 0).batches)
                == ["upsert 2 1 1.0", "truncate 3 - -", "upsert 4 2 2.0"])
        try log.commit(log.database.dropTableCommand(name: "t"))
        #expect(throws: ChangeFeedError.dropped) { try subscription.next(after: 4) }
    }

    private func add(_ column: String, _ log: LoggedDatabase) throws {
        let old = try log.database.table(named: "t").schema
        let schema = ArrowSchema(
            old.fields + [ArrowField(column, .utf8)], metadata: old.metadata)
        try log.commit(
            log.database.commands.redefineTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema), renamed: [:],
                defaults: nil))
    }

    @Test func `a subscription has all changes up to other columns, and a new one those after`()
        throws
    {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        let early = try log.database.changes.subscribe(to: "t", columns: nil, after: 0)
        try log.write([Row(id: 1, price: 1)])
        try add("more", log)
        try log.write([Row(id: 2, price: 2)])
        try add("most", log)
        // Also one that begins late, as after a break.
        for subscription in [
            early, try log.database.changes.subscribe(to: "t", columns: nil, after: 0),
        ] {
            let (batches, index) = try subscription.next(after: 0)
            #expect(texts(batches) == ["upsert 2 1 1.0"])
            #expect(index == 2)
            #expect(throws: ChangeFeedError.columnsChanged(3)) {
                try subscription.next(after: index)
            }
        }
        let second = try log.database.changes.subscribe(to: "t", columns: ["id", "more"], after: 3)
        let (batches, index) = try second.next(after: 3)
        #expect(batches.map(\.rows.rowCount) == [1])
        #expect(batches.first?.rows.columns[0].int64(at: 0) == 2)
        #expect(throws: ChangeFeedError.columnsChanged(5)) { try second.next(after: index) }
        let third = try log.database.changes.subscribe(to: "t", columns: nil, after: 5)
        #expect(third.schema.fields.count == DatabaseFixtures.schema.fields.count + 4)
        #expect(try third.next(after: 5).batches.isEmpty)
        // Whoever follows the old columns hears of the table's end, too.
        try log.commit(log.database.dropTableCommand(name: "t"))
        for subscription in [early, second, third] {
            #expect(throws: ChangeFeedError.dropped) { try subscription.next(after: 5) }
        }
    }

    @Test func `changes with columns of long ago are forgotten`() throws {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        let first = try log.database.changes.subscribe(to: "t", columns: nil, after: 0)
        for number in 1...20 { try add("column \(number)", log) }
        #expect(throws: ChangeFeedError.self) { try first.next(after: 0) }
        let late = try log.database.changes.subscribe(to: "t", columns: nil, after: 0)
        #expect(throws: ChangeFeedError.forgotten(after: 0, begin: 5)) { try late.next(after: 0) }
    }

    private func change(_ index: RaftIndex, _ byteCount: Int = 100) -> TableChange {
        TableChange(index: index, operation: .upsert, batches: [], byteCount: byteCount)
    }

    @Test func `what doesn't fit into memory is forgotten, a busy table's changes first`() throws {
        let feed = ChangeFeed(byteCountMax: 1000)
        let (signals, signal) = AsyncStream<Void>.makeStream()
        defer { withExtendedLifetime(signals) {} }
        feed.begin(1, at: 0, isNew: true)
        feed.begin(2, at: 0, isNew: true)
        feed.add(change(1), to: 1)
        for index in 2...100 { feed.add(change(UInt64(index)), to: 2) }
        feed.publish(through: 100)
        let quiet = feed.subscribe(to: 1, after: 0, signal: signal).id
        #expect(
            try feed.changes(for: quiet, after: 0, byteCountMax: .max).changes.map(\.index) == [1])
        let busy = feed.subscribe(to: 2, after: 0, signal: signal).id
        let error = #expect(throws: ChangeFeedError.self) {
            _ = try feed.changes(for: busy, after: 1, byteCountMax: .max)
        }
        guard case .forgotten(1, let begin)? = error else {
            Issue.record("\(String(describing: error))")
            return
        }
        #expect(begin > 85)
        let kept = try feed.changes(for: busy, after: begin, byteCountMax: .max)
        #expect(kept.changes.map(\.index) == Array(begin + 1...100))
    }

    @Test func `a subscriber gets what is larger than the memory for changes`() throws {
        let feed = ChangeFeed(byteCountMax: 1000)
        let (signals, signal) = AsyncStream<Void>.makeStream()
        defer { withExtendedLifetime(signals) {} }
        feed.begin(1, at: 0, isNew: true)
        let id = feed.subscribe(to: 1, after: 0, signal: signal).id
        // Up to a limit it needn't be quick.
        for index in 1...20 { feed.add(change(UInt64(index)), to: 1) }
        feed.add(change(21, 50_000), to: 1)
        feed.publish(through: 21)
        #expect(throws: ChangeFeedError.self) {
            _ = try feed.changes(for: id, after: 0, byteCountMax: .max)
        }
        #expect(
            try feed.changes(for: id, after: 20, byteCountMax: .max).changes.map(\.index) == [21])
        for index in 22...40 { feed.add(change(UInt64(index)), to: 1) }
        feed.publish(through: 40)
        #expect(try feed.changes(for: id, after: 21, byteCountMax: .max).changes.count == 19)
    }

    @Test func `only a transaction misses the discarded deletes that found no rows`() throws {
        let feed = ChangeFeed(byteCountMax: 1000)
        let (signals, signal) = AsyncStream<Void>.makeStream()
        defer { withExtendedLifetime(signals) {} }
        feed.begin(1, at: 0, isNew: true)
        feed.add(TableChange(index: 1, operation: .expire, batches: [], byteCount: 100), to: 1)
        let id = feed.subscribe(to: 1, after: 1, signal: signal).id
        for index: RaftIndex in 2...100 {
            let delete = TableChange(index: index, operation: .delete, batches: [], byteCount: 100)
            feed.add(delete, to: 1, isVoid: true)
        }
        feed.publish(through: 100)
        #expect(try feed.changes(for: id, after: 1, byteCountMax: .max).changes.isEmpty)
        #expect(feed.changes(of: 1, after: 1, readAt: 1)?.isEmpty == true)
        #expect(feed.changes(of: 1, after: 1, readAt: 0) == nil)
    }

    @Test func `an index from another log is refused`() throws {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        let subscription = try log.database.changes.subscribe(to: "t", columns: nil, after: 7)
        #expect(throws: ChangeFeedError.unknown(after: 7, end: 1)) {
            try subscription.next(after: 7)
        }
    }

    @Test func `a name that stands for another table now isn't followed on`() throws {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        try log.create("new", primaryKey: ["id"])
        try log.write([Row(id: 1, price: 1)])
        let subscription = try log.database.changes.subscribe(to: "t", columns: nil, after: 3)
        try log.commit(log.database.commands.renameTableCommand(name: "t", to: "old"))
        try log.commit(log.database.commands.renameTableCommand(name: "new", to: "t"))
        #expect(throws: ChangeFeedError.renamed(4)) { try subscription.next(after: 3) }
        let next = try log.database.changes.subscribe(to: "t", columns: nil, after: 3)
        #expect(throws: ChangeFeedError.forgotten(after: 3, begin: 5)) { try next.next(after: 3) }
        #expect(try next.next(after: 5).batches.isEmpty)
    }

    @Test func `a table that goes while it is subscribed to isn't followed in silence`()
        async throws
    {
        let log = LoggedDatabase()
        let database = log.database
        var index: RaftIndex = 0
        func entry(_ payload: ByteBuffer) -> RaftEntry {
            index += 1
            return RaftEntry(index: index, term: 1, kind: .command, payload: payload)
        }
        for _ in 0..<3000 {
            let create = try database.createTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(DatabaseFixtures.schema),
                primaryKey: ["id"])
            _ = database.apply([entry(create)])
            let drop = entry(try database.dropTableCommand(name: "t"))
            async let dropped = Task.detached { database.apply([drop]).count }.value
            let subscription = try? database.changes.subscribe(to: "t", columns: nil, after: 0)
            _ = await dropped
            guard let subscription else { continue }
            #expect(throws: ChangeFeedError.dropped) { try subscription.next(after: 0) }
        }
    }

    @Test func `a restored state has no history`() throws {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        try log.write([Row(id: 1, price: 1)])
        let restored = Database()
        let before = try SnapshotChunks(of: log.database)
        try restored.restore(from: before, index: 2)
        let subscription = try restored.changes.subscribe(to: "t", columns: nil, after: 2)
        #expect(try subscription.next(after: 2).batches.isEmpty)
        #expect(throws: ChangeFeedError.forgotten(after: 0, begin: 2)) {
            try subscription.next(after: 0)
        }
        try restored.restore(from: SnapshotChunks(before.chunks), index: 2)
        #expect(throws: ChangeFeedError.self) { try subscription.next(after: 2) }
    }
}

extension ChangeSubscription {
    /// The batches of the next window, and its last entry.
    fileprivate func next(after index: RaftIndex) throws -> (batches: [Batch], index: RaftIndex) {
        let window = try window(after: index)
        return (try batches(of: window), window.end)
    }
}
