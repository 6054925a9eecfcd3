import MarbleArrow
import MarbleDB
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore
import Testing

/// States that are kept for a while, and reads that are shared out.
@Suite struct DatabasePinTests {
    typealias Row = DatabaseFixtures.Row

    private func database(sealedRowCount: Int = 2000) -> Database {
        Database(
            configuration: DatabaseConfiguration(), fileSystem: VirtualFileSystem(),
            directory: "tables", sealedRowCount: sealedRowCount, hasThreads: false)
    }

    private func request(_ table: String = "t", at index: RaftIndex) -> ScanRequest {
        var request = ScanRequest(table: table)
        request.pinnedIndex = index
        return request
    }

    @Test func `a pinned state is read as it was, on every replica`() throws {
        let log = LoggedDatabase(database())
        try log.create(primaryKey: ["id"])
        for start in 0..<10 {
            try log.write((0..<1000).map { Row(id: Int64($0 * 10 + start), price: 1) })
            log.database.runFileJobs()
        }
        let before = try log.rows()
        let index = try log.commit(log.database.commands.pinCommand(for: .seconds(60))).index
        try log.write((0..<5000).map { Row(id: Int64($0), price: 2) })
        try log.commit(
            log.payload(
                DatabaseFixtures.batch([Row(id: 7)]).select([1]),
                appMetadata: #"{"operation": "delete"}"#))
        log.database.runFileJobs()
        #expect(try log.rows() != before)
        #expect(try log.rows(request(at: index)) == before)
        try log.commit(log.database.dropTableCommand(name: "t"))
        #expect(try log.rows(request(at: index)) == before)

        let replica = database(sealedRowCount: 700)
        _ = replica.apply(log.entries)
        #expect(try LoggedDatabase.rows(replica, request(at: index)) == before)

        try log.commit(log.database.commands.unpinCommand(index: index))
        let error = #expect(throws: DatabaseError.self) { try log.rows(request(at: index)) }
        #expect(error?.code == .notFound)
    }

    @Test func `a pin ends by itself, unless its time is extended`() throws {
        let log = LoggedDatabase(database())
        try log.create()
        let short = try log.commit(log.database.commands.pinCommand(for: .nanoseconds(1))).index
        let long = try log.commit(log.database.commands.pinCommand(for: .seconds(60))).index
        try log.commit(log.database.commands.pinCommand(for: .seconds(600), extending: long))
        #expect(throws: DatabaseError.self) { try log.rows(request(at: short)) }
        #expect(try log.rows(request(at: long)).isEmpty)
        #expect(throws: DatabaseError.self) {
            try log.database.commands.pinCommand(for: .seconds(1), extending: short)
        }
        #expect(throws: DatabaseError.self) { try log.database.commands.pinCommand(for: .zero) }
        for _ in 1..<PinRegistry.countMax {
            try log.commit(log.database.commands.pinCommand(for: .seconds(60)))
        }
        let error = #expect(throws: DatabaseError.self) {
            try log.database.commands.pinCommand(for: .seconds(1))
        }
        #expect(error?.code == .resourceExhausted)
        _ = try log.database.commands.pinCommand(for: .seconds(1), extending: long)
    }

    @Test func `a backup fails with the cause when sealed rows can't be written to files`() throws {
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(
            Database(
                configuration: DatabaseConfiguration(), fileSystem: disk, directory: "tables",
                sealedRowCount: 500, hasThreads: false))
        // The first job fails, and the backup's first table waits for the second one.
        try log.create("first", primaryKey: ["id"])
        try log.create("second", primaryKey: ["id"])
        for table in ["second", "first"] {
            try log.write((0..<1000).map { Row(id: $0) }, table: table)
        }
        let index = try log.commit(log.database.commands.pinCommand(for: .seconds(60))).index
        disk.setCapacity(byteCount: 0)
        log.database.runFileJobs()
        let snapshot = try log.database.pinnedSnapshot(at: index)
        let error = #expect(throws: StoreError.self) { try snapshot.write { _ in } }
        #expect(error?.code == .noSpace)
        disk.setCapacity(byteCount: .max)
        log.database.runFileJobs()
        try snapshot.write { _ in }
    }

    @Test func `while a member doesn't know pins, nobody pins`() throws {
        let log = LoggedDatabase(database())
        log.database.setMemberFeatures { .writeStreams }
        #expect(throws: DatabaseError.self) {
            try log.database.commands.pinCommand(for: .seconds(1))
        }
    }

    @Test(arguments: [[], ["id"]])
    func `the parts of a read have all rows once, in their order`(key: [String]) throws {
        var random = SeededGenerator(seed: 2)
        let log = LoggedDatabase(database(sealedRowCount: 30_000))
        try log.create(primaryKey: key)
        for _ in 0..<40 {
            try log.write(
                (0..<3000).map { _ in Row(id: .random(in: -200_000...200_000, using: &random)) })
            log.database.runFileJobs()
        }
        let index = try log.commit(log.database.commands.pinCommand(for: .seconds(60))).index
        let expected = try log.rows()
        let replica = database(sealedRowCount: 7000)
        _ = replica.apply(log.entries)
        for order in key.isEmpty ? [nil] : [nil, ScanOrder.keyDescending] {
            var whole = request(at: index)
            whole.order = order
            let parts = try log.database.reader.parts(of: whole, count: 7)
            #expect(parts.count == 7)
            // Tickets say the same, and any replica can serve them.
            let read = try parts.map { part in
                let ticket = try ScanRequest(json: ByteBuffer(string: part.json))
                #expect(ticket == part)
                return try LoggedDatabase.rows(replica, ticket)
            }
            #expect(read.allSatisfy { $0.count > expected.count / 14 })
            #expect(read.joined().elementsEqual(order == nil ? expected : expected.reversed()))
        }
        var limited = request(at: index)
        limited.limit = 70_000
        #expect(try log.database.reader.parts(of: limited, count: 7) == [limited])
    }
}
