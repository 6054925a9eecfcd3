import MarbleArrow
import MarbleCluster
import MarbleEnvironment
import NIOCore
import TestTier
import Testing

@testable import MarbleDB

/// A database whose table "t" has lost its only file, beside an intact table "other".
@Suite struct FailedTableTests {
    typealias Row = DatabaseFixtures.Row

    /// A replica that still has the rows, and makes the entries.
    private let log: LoggedDatabase
    private let damaged: Database

    init() throws {
        func database(_ disk: VirtualFileSystem) -> Database {
            Database(
                configuration: DatabaseConfiguration(), fileSystem: disk, directory: "data/tables",
                sealedRowCount: 500, hasThreads: false)
        }
        let intact = LoggedDatabase(database(VirtualFileSystem()))
        try intact.create(primaryKey: ["id"])
        try intact.create("other", primaryKey: ["id"])
        try intact.write((0..<1000).map { Row(id: $0) })
        while intact.database.runFileJobs() {}
        let snapshot = try SnapshotChunks(of: intact.database)
        let disk = VirtualFileSystem()
        try disk.createDirectory("data")
        let damaged = database(disk)
        let missing = try damaged.missingFiles(for: SnapshotChunks(snapshot.chunks))
        damaged.giveUp(on: Set(missing.map(\.name)))
        try damaged.restore(from: snapshot, index: intact.database.lastApplied)
        log = intact
        self.damaged = damaged
    }

    /// Applies the entries that the damaged replica lacks, all at once, and returns the reasons of their errors.
    @discardableResult
    private func catchUp() throws -> [ErrorReason?] {
        let applied = damaged.lastApplied
        return try damaged.apply(log.entries.filter { $0.index > applied }).map { bytes in
            guard case .failed(let error) = try WriteOutcome(decoding: bytes) else { return nil }
            return error.reason
        }
    }

    private func readReason(of table: String) -> ErrorReason? {
        do {
            _ = try LoggedDatabase.rows(damaged, ScanRequest(table: table))
            return nil
        } catch {
            return (error as? DatabaseError)?.reason
        }
    }

    @Test func `small upserts of a failed table are not acknowledged, and other tables continue`()
        throws
    {
        for id in Int64(0)..<3 { try log.write([Row(id: id)]) }
        try log.write([Row(id: 7)], table: "other")
        #expect(try catchUp() == [.tableDamaged, .tableDamaged, .tableDamaged, nil])
        #expect(damaged.failure == nil)
        #expect(readReason(of: "t") == .tableDamaged)
        #expect(try LoggedDatabase.rows(damaged, ScanRequest(table: "other")) == [Row(id: 7)])
    }

    @Test func `no snapshot is made until the failed table is dropped`() throws {
        #expect(throws: DatabaseError.self) { try SnapshotChunks(of: damaged) }
        try log.commit(log.database.dropTableCommand(name: "t"))
        try catchUp()
        #expect(!damaged.isIncomplete)
        _ = try SnapshotChunks(of: damaged)
        #expect(damaged.stateHash() == log.database.stateHash())
    }

    @Test func `a retry after the table's restoration has the same effect on all replicas`() throws
    {
        let options = #"{"session": "s", "sequence": 1}"#
        try log.write([Row(id: 5)], appMetadata: options)
        try log.commit(log.database.dropTableCommand(name: "t"))
        try log.create(primaryKey: ["id"])
        try catchUp()
        // A leader that remembers the error marks the write as a retry of a refused one.
        let retry = try LoggedDatabase(damaged).payload(
            DatabaseFixtures.batch([Row(id: 5)]), appMetadata: options)
        // The intact replica refuses it too, because the number was used for the dropped table.
        try log.apply(retry)
        #expect(try catchUp() == [.tableDamaged])
        #expect(try LoggedDatabase.rows(damaged) == log.rows())
    }

    @Test(arguments: [false, true])
    func `an insert of a session stops the node only if a peer may know its outcome`(hasPeers: Bool)
        throws
    {
        damaged.setPeers { hasPeers }
        try log.write([Row(id: 5)], appMetadata: #"{"session": "s", "sequence": 1}"#)
        try catchUp()
        #expect(damaged.failure == nil)
        try log.write(
            [Row(id: 5000)],
            appMetadata: #"{"operation": "insert", "session": "s", "sequence": 2}"#)
        try catchUp()
        #expect(damaged.hasFailedOfDamage == hasPeers)
    }

    @Test(arguments: [false, true])
    func `a write that depends on a failed table fails its own only if there are peers`(
        hasPeers: Bool
    ) throws {
        damaged.setPeers { hasPeers }
        let since = log.database.lastApplied
        try log.write(
            [Row(id: 7)], table: "other",
            appMetadata: #"{"unchanged_since": \#(since), "unchanged_tables": ["t"]}"#)
        try catchUp()
        let expected: ErrorReason? = hasPeers ? .tableDamaged : nil
        #expect(readReason(of: "other") == expected)
    }

    @Test(arguments: [ErrorReason.conflict, .tableAltered])
    func `a write that every replica rejects can be retried on all`(reason: ErrorReason) throws {
        damaged.setPeers { true }
        let session = #""session": "s", "sequence": 1"#
        let condition = #", "unchanged_since": 1, "unchanged_tables": ["other"]"#
        let write = try log.payload(
            DatabaseFixtures.batch([Row(id: 5)]),
            appMetadata: "{\(session)\(reason == .conflict ? condition : "")}")
        try log.write([Row(id: 7)], table: "other")
        if reason == .tableAltered {
            try log.commit(log.database.commands.truncateTableCommand(name: "t"))
        }
        try log.apply(write)
        #expect(try catchUp().last == reason)

        try log.commit(log.database.dropTableCommand(name: "t"))
        try log.create(primaryKey: ["id"])
        try log.write([Row(id: 5)], appMetadata: "{\(session)}")
        try catchUp()
        #expect(damaged.failure == nil)
        #expect(try LoggedDatabase.rows(damaged) == [Row(id: 5)])
    }

    private func transaction(
        _ writes: [(table: String, operation: RowOperation, ids: Range<Int64>)],
        emptying emptied: [String] = []
    ) throws -> ByteBuffer {
        var extras = WriteExtras()
        extras.truncated = emptied
        let writes = writes.map { table, operation, ids in
            TableWrite(
                table: table, operation: operation,
                rows: DatabaseFixtures.batch(ids.map { Row(id: $0) }))
        }
        return try log.database.commands.transactionCommand(
            writes, unchangedSince: nil, tables: [], extras: extras)
    }

    @Test(arguments: [Int64(10), 2000])
    func `a transaction near the limit of a failed table's journal fails its other tables`(
        rowCount: Int64
    ) throws {
        damaged.setPeers { true }
        let option = try OptionChange([("keep_changes", "1h")], table: "t")
        try log.commit(log.database.commands.setOptionsCommand(name: "t", option).command)
        // Only the stand-in accepts this duplicate, so only its journal expects rows of this size.
        let wide = Row(region: String(repeating: "x", count: 1 << 20), id: 5)
        try log.apply(
            log.payload(DatabaseFixtures.batch([wide]), appMetadata: #"{"operation": "insert"}"#))
        try log.commit(transaction([("t", .delete, 0..<rowCount), ("other", .upsert, 7..<8)]))
        try catchUp()
        #expect(damaged.failure == nil)
        if rowCount == 10 {
            #expect(try LoggedDatabase.rows(damaged, ScanRequest(table: "other")) == [Row(id: 7)])
        } else {
            #expect(readReason(of: "other") == .tableDamaged)
        }
    }

    /// Only the damaged replica accepts this transaction, so "other" has different IDs afterward.
    private func truncateOtherOnOneReplica() throws {
        damaged.setPeers { true }
        try log.apply(transaction([("t", .insert, 5..<6)], emptying: ["other"]))
    }

    @Test func `a failure follows a truncation that only other replicas can apply`() throws {
        try log.create("third", primaryKey: ["id"])
        try truncateOtherOnOneReplica()
        try log.commit(transaction([], emptying: ["other"]))
        try log.commit(transaction([("other", .upsert, 1..<2), ("third", .upsert, 1..<2)]))
        try catchUp()
        #expect(readReason(of: "third") == .tableDamaged)
    }

    @Test func `a rename that only other replicas can apply stops the node`() throws {
        try truncateOtherOnOneReplica()
        try catchUp()
        #expect(damaged.failure == nil)
        try log.commit(log.database.commands.renameTableCommand(name: "other", to: "third"))
        try catchUp()
        #expect(damaged.hasFailedOfDamage)
    }

    @Test func `replicas agree on every table that has not failed, whatever the log has`() throws {
        let seeds = UInt64(0)..<tiered(quick: 50, slow: 200)
        var entryCount = 0
        for seed in seeds { entryCount += try Self().applyRandomLog(seed: seed) }
        // A replica that always stopped at once would agree too.
        #expect(entryCount > 5 * seeds.count)
    }

    /// Returns after how many entries the replicas were compared while a table had failed.
    private func applyRandomLog(seed: UInt64) throws -> Int {
        damaged.setPeers { true }
        try log.create("third", primaryKey: ["id"])
        var commands = RandomCommands(for: log, seed: seed)
        var entryCount = 0
        for _ in 0..<40 {
            try log.apply(commands.next())
            try catchUp()
            if damaged.hasFailedOfDamage { break }
            if damaged.isIncomplete { entryCount += 1 }
            let place: Comment = "seed \(seed): \(commands.history)"
            let (expected, found) = (log.database.catalog.current, damaged.catalog.current)
            try #require(found.byName.keys.sorted() == expected.byName.keys.sorted(), place)
            try #require(found.positions.records == expected.positions.records, place)
            for (name, table) in found.byName where table.failure == nil {
                let request = ScanRequest(table: name)
                try #require(table.writeID == expected.byName[name]?.writeID, place)
                try #require(found.journals[name] == expected.journals[name], place)
                try #require(try LoggedDatabase.rows(damaged, request) == log.rows(request), place)
            }
        }
        return entryCount
    }
}
