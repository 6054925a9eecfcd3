import MarbleArrow
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore
import Testing

@testable import MarbleDB

/// Batches that write only some columns.
@Suite struct MergeTests {
    private typealias Row = DatabaseFixtures.Row

    private let log = LoggedDatabase()

    private func merge(_ ids: [Int], _ prices: [Double?], options: String = "") throws -> ByteBuffer
    {
        try log.payload(
            ArrowRecordBatch(["price": prices, "id": ids]),
            appMetadata: #"{"operation": "merge"\#(options)}"#)
    }

    @Test func `other columns are kept, nulls are written, and the last of equal keys wins`() throws
    {
        try log.create(primaryKey: ["id"])
        try log.write([Row(region: "us", id: 1, price: 1), Row(id: 2, price: 2, live: false)])
        #expect(try log.commit(merge([1, 2, 1], [10, nil, 11])).rowCount == 3)
        let expected: [Row] = [Row(region: "us", id: 1, price: 11), Row(id: 2, live: false)]
        #expect(try log.rows() == expected)

        let change: TableChange = try #require(
            log.database.changeFeed.changes(of: 1, after: 2)?.first)
        #expect(change.operation == .upsert)
        #expect(change.batches.flatMap(DatabaseFixtures.rows).suffix(2) == expected.reversed())
    }

    @Test(arguments: [false, true])
    func `a new key that lacks a required value refuses the whole batch`(isPartitioned: Bool) throws
    {
        var fields: [ArrowField] = DatabaseFixtures.schema.fields
        fields[0].nullable = false
        let schema = ArrowSchema(
            fields, metadata: isPartitioned ? ["marble.partition_by": "id"] : [:])
        try log.commit(
            log.database.createTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema), primaryKey: ["id"]
            ))
        let rows: [Row] = (0..<100).map { Row(id: $0, price: 1) }
        try log.write(rows)
        let error = #expect(throws: DatabaseError.self) {
            try log.commit(merge(Array(0...100), Array(repeating: 2, count: 101)))
        }
        #expect(error?.reason == .schemaMismatch)
        #expect(
            error?.message.contains(
                #"key (100) of the batch doesn't exist, and a new row needs a value for column "region""#
            ) == true)
        #expect(try log.rows() == rows)
        try log.commit(merge([7], [2]))
        #expect(try log.rows()[7] == Row(id: 7, price: 2))
    }

    @Test(arguments: [false, true])
    func `replicas count the same size, whether the old rows are in memory or in files`(
        isPartitioned: Bool
    ) throws {
        let databases: [Database] = (0..<2).map { _ in
            Database(
                configuration: DatabaseConfiguration(), fileSystem: VirtualFileSystem(),
                directory: "tables", sealedRowCount: 1000, hasThreads: false)
        }
        let log = LoggedDatabase(databases[0])
        let schema = ArrowSchema(
            [ArrowField("id", .int64), ArrowField("text", .utf8View)],
            metadata: isPartitioned ? ["marble.partition_by": "id"] : [:])
        try log.commit(
            log.database.createTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema), primaryKey: ["id"]
            ))
        try log.commit(
            log.payload(
                ArrowRecordBatch([
                    "id": Array(0..<1000),
                    "text": Array(repeating: String(repeating: "x", count: 100), count: 1000),
                ])))
        _ = databases[1].apply(log.entries)
        databases[1].runFileJobs()
        try log.commit(
            log.payload(
                ArrowRecordBatch(["id": Array(0..<500)]), appMetadata: #"{"operation": "merge"}"#))
        _ = databases[1].apply(log.entries.suffix(1))
        for database in databases {
            #expect(try database.catalog.find("t").store.changes.byteCount == 500 * (8 + 4 + 100))
        }
    }

    @Test func `a session's merge takes effect once`() throws {
        try log.create(primaryKey: ["id"])
        let first: ByteBuffer = try merge([1], [1], options: #", "session": "s", "sequence": 0"#)
        let index: RaftIndex = try log.commit(first).index
        try log.write([Row(id: 1, price: 2)])
        #expect(try log.commit(first).index == index)
        #expect(try log.rows() == [Row(id: 1, price: 2)])
    }

    @Test func `a merge needs a primary key, and members that know it`() throws {
        try log.create()
        #expect(
            #expect(throws: DatabaseError.self) { try merge([1], [1]) }?.reason == .noPrimaryKey)
        log.database.setMemberFeatures { RaftFeatures.database.subtracting(.streamTables) }
        #expect(
            #expect(throws: DatabaseError.self) { try merge([1], [1]) }?.reason == .upgradeRequired)
    }

    @Test(arguments: [("id = 1", true), ("id = 2", false), ("live", true)])
    func `a proposed merge overlaps the reads that its rows may match`(
        condition: String, overlaps: Bool
    ) throws {
        try log.create(primaryKey: ["id"])
        var reads = ReadSet(index: 1)
        reads.tables["t"] = ReadSet.TableReads(id: 1)
        reads.tables["t"]?.conditions = [ReadSet.Condition(text: condition, parameters: [])]
        let footprint = WriteFootprint([try merge([1], [1])], in: log.database.catalog.current)
        #expect(try ReadSetValidator(reads, log.database).overlaps(footprint) == overlaps)
    }

    @Test func `a command whose columns are truncated or unknown is refused`() throws {
        try log.create(primaryKey: ["id"])
        let payload: ByteBuffer = try merge([1], [1])
        let start: Int = CommandFormat.prefixByteCount
        for (offset, word) in [(start + 8, 0b100), (start + 8, 0b10010), (start, UInt64.max)] {
            var damaged: ByteBuffer = payload
            damaged.setInteger(word, at: offset, endianness: .little)
            #expect(
                #expect(throws: DatabaseError.self) { try log.commit(damaged) }?.code == .dataLoss)
        }
    }
}
