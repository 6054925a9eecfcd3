import MarbleArrow
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore
import TestTier
import Testing

@testable import MarbleDB

@Suite struct UpsertJoinerTests {
    typealias Row = DatabaseFixtures.Row

    private static func database() -> Database {
        Database(
            configuration: DatabaseConfiguration(), fileSystem: VirtualFileSystem(),
            directory: "tables", sealedRowCount: 150, hasThreads: false)
    }

    /// Mostly small upserts, between everything that has to be applied by itself.
    private static func log(key: [String], _ random: inout SeededGenerator) throws -> LoggedDatabase
    {
        let log = LoggedDatabase(database())
        try log.create("t", primaryKey: key)
        try log.create("u", primaryKey: key)
        var (table, term, sequence): (String, RaftTerm, UInt64) = ("t", 1, 0)
        for _ in 0..<500 {
            if random.next() % 25 == 0 { table = table == "t" ? "u" : "t" }
            if random.next() % 90 == 0 { term += 1 }
            let rows = (0..<random.next() % 5).map { _ in
                Row(
                    region: String(repeating: "é", count: Int(random.next() % 9)),
                    id: Int64(random.next() % 300),
                    price: random.next() % 4 == 0 ? nil : Double(random.next() % 99),
                    live: [true, false, nil].randomElement(using: &random)!)
            }
            var options = ""
            switch random.next() % 30 {
            case 0: options = #"{"operation": "insert"}"#
            case 1 where !key.isEmpty: options = #"{"operation": "delete"}"#
            case 2: options = #"{"session": "\#(table)", "sequence": \#(max(sequence, 1))}"#
            case 3..<12:
                sequence += 1
                options = #"{"session": "\#(table)", "sequence": \#(sequence)}"#
            default: break
            }
            var (header, body) = DatabaseFixtures.message(DatabaseFixtures.batch(rows))
            // Clients may leave anything in the slots of null values.
            if let row = rows.firstIndex(where: { $0.price == nil }),
                case .recordBatch(let layout) = try ArrowIPC.decodeMessage(
                    header: ArrowBuffer(Array(header.readableBytesView))),
                case let prices = try ArrowIPC.decodeRecordBatch(
                    header: layout, body: ArrowBuffer(Array(body.readableBytesView)),
                    schema: DatabaseFixtures.schema
                ).columns[2].values.bytes,
                rows.contains(where: { $0.price ?? 0 > 0 }),
                let start = body.readableBytesView.firstRange(of: prices)?.lowerBound
            {
                body.setInteger(random.next(), at: start + 8 * row)
            }
            var payload = try #require(
                try log.database.writer(
                    table: table,
                    schemaMessage: DatabaseFixtures.schemaMessage(DatabaseFixtures.schema)
                ).encode(
                    dataHeader: header, dataBody: body, appMetadata: ByteBuffer(string: options),
                    streamID: UInt64(log.entries.count / 12) * 2 + random.next() % 2))
            if random.next() % 70 == 0, !rows.isEmpty {
                payload.moveWriterIndex(to: payload.writerIndex - 9)
            }
            try log.apply(payload, term: term)
        }
        #expect(log.database.failure == nil)
        return log
    }

    private static func changes(_ database: Database, _ name: String, after index: RaftIndex) throws
        -> [String]
    {
        let id = try database.catalog.find(name).writeID
        return try #require(database.changeFeed.changes(of: id, after: index)).map {
            "\($0.index) \($0.operation) \($0.byteCount) \($0.batches.map(\.description))"
        }
    }

    private static func files(_ database: Database) throws -> [String: ByteBuffer] {
        while database.runFileJobs() {}
        database.storage.placeFiles()
        return Dictionary(
            uniqueKeysWithValues: try database.storage.tableFiles.map {
                ($0.file.name, try database.readFile($0.file.name, at: 0, byteCountMax: .max))
            })
    }

    @Test(arguments: [[], ["id"]], 1...tiered(quick: 2, slow: 4) as ClosedRange<UInt64>)
    func `the state does not depend on which entries are applied together`(
        key: [String], seed: UInt64
    ) throws {
        var random = SeededGenerator(seed: seed)
        let entries = try Self.log(key: key, &random).entries
        let (single, joined) = (Self.database(), Self.database())
        var rest = entries[...]
        while !rest.isEmpty {
            let portion = Array(rest.prefix(Int(random.next() % 60) + 1))
            rest = rest.dropFirst(portion.count)
            #expect(joined.apply(portion) == portion.flatMap { single.apply([$0]) })
            #expect(joined.lastApplied == single.lastApplied)
            #expect(joined.storage.memtableByteCount == single.storage.memtableByteCount)
            #expect(joined.tables.map(\.changedIndex) == single.tables.map(\.changedIndex))
        }
        #expect(joined.stateHash() == single.stateHash())
        for name in ["t", "u"] {
            #expect(joined.lastWrite(ofSession: name)! == single.lastWrite(ofSession: name)!)
            for index: RaftIndex in [2, 77, 78, 301] {
                #expect(
                    try Self.changes(joined, name, after: index)
                        == Self.changes(single, name, after: index))
            }
        }
        let files = try Self.files(single)
        #expect(!files.isEmpty)
        #expect(try Self.files(joined) == files)
    }

    @Test func `consecutive upserts become one batch of the table`() throws {
        let source = LoggedDatabase()
        try source.create()
        for id in 0..<40 { try source.write([Row(id: Int64(id), price: 1)]) }
        let database = Database()
        _ = database.apply(source.entries)
        let scan = try database.scan(ScanRequest(table: "t"))
        #expect(try scan.next()?.rowCount == 40)
        #expect(scan.extent.batchCount == 1)
    }
}

extension ArrowRecordBatch {
    fileprivate var description: String {
        "\((0..<rowCount).map { row in columns.map { $0.value(at: row) } })"
    }
}
