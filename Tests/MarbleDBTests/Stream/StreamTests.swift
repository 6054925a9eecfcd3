import MarbleArrow
import MarbleCluster
import MarbleDB
import MarbleRaft
import NIOCore
import Testing

/// What the database knows of the streams that batches came in.
@Suite struct StreamTests {
    typealias Row = DatabaseFixtures.Row

    private func keyed() throws -> LoggedDatabase {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        return log
    }

    private func expectSame(_ log: LoggedDatabase) throws {
        let replica = Database()
        for entry in log.entries { _ = replica.apply([entry]) }
        #expect(replica.stateHash() == log.database.stateHash())
    }

    // MARK: Refused batches

    @Test func `what comes behind a refused batch of a stream isn't written`() throws {
        let log = try keyed()
        try log.write([Row(id: 1)], streamID: 7)
        #expect(throws: DatabaseError.self) {
            try log.write([Row(id: 1)], streamID: 7, appMetadata: #"{"operation": "insert"}"#)
        }
        let error = #expect(throws: DatabaseError.self) {
            try log.write([Row(id: 2)], streamID: 7)
        }
        #expect(error?.code == .failedPrecondition)
        #expect(error?.message.contains("not written") == true)
        #expect(error?.message.contains("entry 3") == true)
        // Others go on.
        try log.write([Row(id: 3)], streamID: 8)
        try log.write([Row(id: 4)])
        #expect(try log.rows().map(\.id) == [1, 3, 4])
        try expectSame(log)
    }

    @Test func `a skipped batch isn't its session's outcome, so it can be sent again`() throws {
        let log = try keyed()
        try log.write([Row(id: 1)])
        #expect(throws: DatabaseError.self) {
            try log.write(
                [Row(id: 1)], streamID: 7,
                appMetadata: #"{"operation": "insert", "session": "s", "sequence": 0}"#)
        }
        let next = #"{"session": "s", "sequence": 1}"#
        #expect(throws: DatabaseError.self) {
            try log.write([Row(id: 2)], streamID: 7, appMetadata: next)
        }
        #expect(try log.write([Row(id: 2)], streamID: 8, appMetadata: next).rowCount == 1)
        #expect(try log.rows().map(\.id) == [1, 2])
    }

    @Test func `a stream that repeats a refused write of a session ends there`() throws {
        let log = try keyed()
        try log.write([Row(id: 1)])
        let refused = #"{"operation": "insert", "session": "s", "sequence": 0}"#
        for stream in [7, 8] as [UInt64] {
            #expect(throws: DatabaseError.self) {
                try log.write([Row(id: 1)], streamID: stream, appMetadata: refused)
            }
            #expect(throws: DatabaseError.self) { try log.write([Row(id: 2)], streamID: stream) }
        }
        #expect(try log.rows().map(\.id) == [1])
    }

    @Test func `refused streams are forgotten with the first command of a later term`() throws {
        let log = try keyed()
        #expect(throws: DatabaseError.self) {
            try log.write([Row(id: 1), Row(id: 1)], streamID: 7, appMetadata: insert)
        }
        // A new leader commits what its predecessor has left behind.
        #expect(throws: DatabaseError.self) { try log.write([Row(id: 2)], streamID: 7) }
        try log.write([Row(id: 3)], term: 2)
        try log.write([Row(id: 4)], streamID: 7, term: 2)
        #expect(try log.rows().map(\.id) == [3, 4])
        try expectSame(log)
    }

    @Test func `a restored database knows the refused streams`() throws {
        let log = try keyed()
        for stream in 0..<100 as Range<UInt64> {
            #expect(throws: DatabaseError.self) {
                try log.write([Row(id: 1), Row(id: 1)], streamID: stream, appMetadata: insert)
            }
        }
        let restored = try log.restored()
        #expect(restored.stateHash() == log.database.stateHash())
        #expect(throws: DatabaseError.self) { try log.write([Row(id: 2)], streamID: 42) }
        _ = restored.apply([try #require(log.entries.last)])
        #expect(try LoggedDatabase.rows(restored).isEmpty)
    }

    private let insert = #"{"operation": "insert"}"#

    // MARK: Batches in parts

    /// The commands for a batch of a few megabytes.
    private func parts(
        _ log: LoggedDatabase, _ ids: Range<Int64>, appMetadata: String = "", streamID: UInt64 = 7
    ) throws -> [ByteBuffer] {
        let text = String(repeating: "x", count: 10_000)
        let batch = DatabaseFixtures.batch(ids.map { Row(region: text, id: $0) })
        let message = DatabaseFixtures.message(batch)
        let writer = try log.database.writer(
            table: "t", schemaMessage: DatabaseFixtures.schemaMessage(batch.schema))
        var parts = try #require(
            try writer.parts(
                dataHeader: message.header, dataBody: message.body,
                appMetadata: ByteBuffer(string: appMetadata), streamID: streamID))
        var commands: [ByteBuffer] = []
        while !parts.isComplete { commands.append(try parts.next()) }
        #expect(commands.allSatisfy { $0.readableBytes < 2 << 20 })
        return commands
    }

    @Test func `parts fit an entry limit below their usual size`() throws {
        var configuration = DatabaseConfiguration()
        configuration.entryByteCountMax = 64 << 10
        let log = LoggedDatabase(configuration: configuration)
        try log.create(primaryKey: ["id"])
        for command in try parts(log, 0..<20) { try log.commit(command) }
        #expect(try log.database.table(named: "t").rowCount == 20)
    }

    @Test(arguments: [[], ["id"]])
    func `a batch in parts is visible with its last one`(primaryKey: [String]) throws {
        let log = LoggedDatabase()
        try log.create(primaryKey: primaryKey)
        let commands = try parts(log, 0..<1000)
        #expect(commands.count >= 5)
        for command in commands.dropLast() {
            try log.commit(command)
            #expect(try log.rows().allSatisfy { $0.id < 0 })
            try log.write([Row(id: Int64(-log.entries.count))])
        }
        let written = try log.rows().count
        let receipt = try log.commit(try #require(commands.last))
        #expect(receipt.rowCount == 1000)
        #expect(receipt.index == log.database.lastApplied)
        #expect(try log.rows().count == written + 1000)
        #expect(try log.rows().suffix(1000).map(\.id) == Array(0..<1000))
        #expect(try log.database.table(named: "t").changedIndex == receipt.index)
        try expectSame(log)
    }

    @Test(arguments: ["upsert", "insert", "delete"])
    func `a snapshot between two parts has them`(operation: String) throws {
        let log = try keyed()
        if operation == "delete" { for part in try parts(log, 0..<900) { try log.commit(part) } }
        let commands = try parts(
            log, 0..<900, appMetadata: #"{"operation": "\#(operation)"}"#, streamID: 9)
        for command in commands.prefix(3) { try log.commit(command) }
        let restored = try log.restored()
        #expect(restored.stateHash() == log.database.stateHash())
        let index = log.database.lastApplied
        for command in commands.dropFirst(3) { try log.commit(command) }
        _ = restored.apply(log.entries.filter { $0.index > index })
        #expect(restored.stateHash() == log.database.stateHash())
        #expect(try LoggedDatabase.rows(restored).count == (operation == "delete" ? 0 : 900))
    }

    @Test func `a batch whose leader was lost leaves nothing`() throws {
        let log = try keyed()
        let commands = try parts(log, 0..<900)
        for command in commands.dropLast() { try log.commit(command) }
        try log.write([Row(id: -1)], term: 2)
        #expect(throws: DatabaseError.self) { try log.commit(try #require(commands.last), term: 2) }
        #expect(try log.rows().map(\.id) == [-1])
        for command in try parts(log, 0..<900, streamID: 8) { try log.commit(command, term: 2) }
        #expect(try log.rows().count == 901)
        try expectSame(log)
    }

    @Test func `an insert in parts is refused as a whole, with what follows it`() throws {
        let log = try keyed()
        let commands = try parts(log, 0..<900, appMetadata: insert)
        for command in commands.dropLast() { try log.commit(command) }
        try log.write([Row(id: 5)])
        let error = #expect(throws: DatabaseError.self) {
            try log.commit(try #require(commands.last))
        }
        #expect(error?.code == .alreadyExists)
        #expect(throws: DatabaseError.self) { try log.write([Row(id: -1)], streamID: 7) }
        #expect(try log.rows().map(\.id) == [5])
        try expectSame(log)
    }

    @Test func `a table that is dropped between two parts takes them along`() throws {
        let log = try keyed()
        let commands = try parts(log, 0..<900)
        for command in commands.prefix(2) { try log.commit(command) }
        try log.commit(log.database.dropTableCommand(name: "t"))
        try log.create(primaryKey: ["id"])
        for command in commands.dropFirst(2) {
            #expect(throws: DatabaseError.self) { try log.commit(command) }
        }
        #expect(try log.rows().isEmpty)
        try expectSame(log)
    }

    @Test func `a session's batch in parts takes effect once`() throws {
        let log = LoggedDatabase()
        try log.create()
        let metadata = #"{"session": "s", "sequence": 1}"#
        var receipts: [WriteReceipt] = []
        for stream in [7, 8] as [UInt64] {
            let commands = try parts(log, 0..<900, appMetadata: metadata, streamID: stream)
            for command in commands.dropLast() { try log.commit(command) }
            receipts.append(try log.commit(try #require(commands.last)))
        }
        #expect(receipts[0] == receipts[1])
        #expect(try log.rows().count == 900)
        try expectSame(log)
    }

    @Test func `a part without those before it is refused`() throws {
        let log = try keyed()
        let commands = try parts(log, 0..<900)
        try log.commit(commands[0])
        #expect(throws: DatabaseError.self) { try log.commit(commands[2]) }
        for command in commands.dropFirst(3) {
            #expect(throws: DatabaseError.self) { try log.commit(command) }
        }
        #expect(try log.rows().isEmpty)
    }
}

extension LoggedDatabase {
    /// Writes a batch as one of a stream.
    @discardableResult
    fileprivate func write(
        _ rows: [DatabaseFixtures.Row], streamID: UInt64?, appMetadata: String = "",
        term: RaftTerm = 1
    ) throws -> WriteReceipt {
        let batch = DatabaseFixtures.batch(rows)
        let message = DatabaseFixtures.message(batch)
        let writer = try database.writer(
            table: "t", schemaMessage: DatabaseFixtures.schemaMessage(batch.schema))
        let payload = try writer.encode(
            dataHeader: message.header, dataBody: message.body,
            appMetadata: ByteBuffer(string: appMetadata), streamID: streamID)
        return try commit(try #require(payload), term: term)
    }

    fileprivate func write(_ rows: [DatabaseFixtures.Row], term: RaftTerm) throws {
        try write(rows, streamID: nil, term: term)
    }

    /// Another database, restored from a snapshot of this one.
    fileprivate func restored() throws -> Database {
        let restored = Database()
        try restored.restore(
            from: try SnapshotChunks(of: database), index: database.lastApplied)
        return restored
    }
}
