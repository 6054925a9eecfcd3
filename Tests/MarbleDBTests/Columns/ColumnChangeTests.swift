import MarbleArrow
import MarbleArrowNIO
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore
import Testing

@testable import MarbleDB

/// Columns that change without a rewrite, by request or because a stream brings them.
@Suite struct ColumnChangeTests {
    private typealias Row = DatabaseFixtures.Row

    private let log = LoggedDatabase(
        Database(
            configuration: DatabaseConfiguration(), fileSystem: VirtualFileSystem(),
            directory: "tables", sealedRowCount: 100, hasThreads: false))
    private let fields: [ArrowField] = DatabaseFixtures.schema.fields

    private func command(_ fields: [ArrowField], since index: RaftIndex? = nil) throws -> ByteBuffer
    {
        try log.database.commands.redefineTableCommand(
            name: "t", schemaMessage: DatabaseFixtures.schemaMessage(ArrowSchema(fields)),
            renamed: [:], defaults: nil, columnsUnchangedSince: index)
    }

    private func fileNames() -> [String] {
        while log.database.runFileJobs() {}
        log.database.storage.placeFiles()
        return log.database.storage.tableFiles.map(\.file.name)
    }

    private func contents(_ database: Database? = nil) throws -> ArrowRecordBatch {
        let scan: TableScan = try (database ?? log.database).scan(ScanRequest(table: "t"))
        var batches: [ArrowRecordBatch] = [.empty(scan.schema)]
        while let batch = try scan.next() { batches.append(batch) }
        return try .concatenate(batches)
    }

    @Test(arguments: [["id"], []])
    func `files stay as they are until a compaction frees the dropped column`(key: [String]) throws
    {
        try log.create(primaryKey: key)
        try log.write((0..<200).map { Row(id: $0, price: 1) })
        let before: [String] = fileNames()
        try log.commit(command([fields[1], fields[3]]))
        try log.commit(command([fields[1], fields[3], fields[2]]))
        #expect(fileNames() == before)
        #expect(try contents().columns[2].nullCount == 200)

        try log.commit(log.database.commands.compactTableCommand(name: "t"))
        let bytes: ByteBuffer = try log.database.readFile(
            #require(fileNames().first), at: 0, byteCountMax: .max)
        #expect(
            try ArrowFileReader(ArrowBuffer(bytes)).schema.fields.map(\.name) == [
                "id", "live", "price",
            ])
        #expect(try contents().columns[2].nullCount == 200)
    }

    @Test func `a large run is due for a rewrite once one of its columns is dropped`() throws {
        try log.create()
        try log.write((0..<200).map { Row(region: String(repeating: "x", count: 6000), id: $0) })
        _ = fileNames()
        func dueCount() throws -> Int {
            try log.database.catalog.find("t").store.capture().wastefulRuns(imminent: nil).count
        }
        try log.commit(command(fields + [ArrowField("more", .int64)]))
        #expect(try dueCount() == 0)
        try log.commit(command(Array(fields[1...])))
        #expect(try dueCount() == 1)
    }

    @Test func `a file is skipped by the value of a column that it lacks`() throws {
        try log.create(primaryKey: ["id"])
        try log.write((0..<200).map { Row(id: $0) })
        _ = fileNames()
        try log.commit(command([ArrowField("more", .int64)] + fields))
        var request = ScanRequest(table: "t")
        request.condition = "more = 1"
        #expect(try log.database.scan(request).extent.skippedFileCount == 1)
    }

    /// The default of all rows together would exceed the 2 GiB of a column.
    @Test func `a wide default is produced only for the rows that are read`() throws {
        let ids = try ArrowRecordBatch(["id": Array(0..<110_000)])
        try log.commit(
            log.database.createTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(ids.schema),
                primaryKey: ["id"]))
        try log.commit(log.payload(ids))
        let text = String(repeating: "x", count: 20_000)
        let schema = ArrowSchema(
            ids.schema.fields + [ArrowField("wide", .utf8), ArrowField("n", .int64)])
        try log.commit(
            log.database.commands.redefineTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema), renamed: [:],
                defaults: ArrowRecordBatch(["wide": [text]])))
        try log.commit(
            log.payload(
                ArrowRecordBatch(["id": [5], "n": [1]]), appMetadata: #"{"operation": "merge"}"#))
        var request = ScanRequest(table: "t")
        request.condition = "id IN (5, 6)"
        #expect(try log.database.scan(request).next()?.columns[1] == ArrowArray([text, text]))
    }

    @Test func `a new type, NOT NULL and an older member require the rewrite`() throws {
        try log.create(primaryKey: ["id"])
        for price in [
            ArrowField("price", .float32), ArrowField("price", .float64, nullable: false),
        ] {
            #expect(try CommandFormat.operation(of: command([fields[1], price])) == .redefineTable)
        }
        log.database.setMemberFeatures { RaftFeatures.database.subtracting(.streamTables) }
        #expect(try CommandFormat.operation(of: command([fields[1]])) == .redefineTable)
    }

    @Test func `a change that was derived from outdated columns is refused`() throws {
        try log.create(primaryKey: ["id"])
        let stale: ByteBuffer = try command([fields[1]], since: 1)
        try log.commit(command(fields + [ArrowField("more", .int64)]))
        #expect(
            #expect(throws: DatabaseError.self) { try log.commit(stale) }?.reason == .tableAltered)
        #expect(
            #expect(throws: DatabaseError.self) { try command(fields, since: 1) }?.reason
                == .tableAltered)
    }

    @Test(arguments: [false, true])
    func `a change is refused for a table that was renamed into place`(isRestored: Bool) throws {
        let commands = log.database.commands
        let schema = DatabaseFixtures.schemaMessage(DatabaseFixtures.schema)
        for name in ["next", "t"] {
            try log.commit(
                commands.createTableCommand(name: name, schemaMessage: schema, primaryKey: []))
        }
        let read = log.database.lastApplied
        try log.commit(commands.dropTableCommand(name: "t"))
        try log.commit(commands.renameTableCommand(name: "next", to: "t"))
        let renamed = log.database.lastApplied
        if isRestored {
            try log.database.restore(from: SnapshotChunks(of: log.database), index: renamed)
        }
        let refusal = #expect(throws: DatabaseError.self) { try command([fields[1]], since: read) }
        #expect(refusal?.reason == .tableAltered)
        try log.commit(command([fields[1]], since: renamed))
    }

    @Test(arguments: ["upsert", "merge"])
    func `a large batch continues across a change and a snapshot`(operation: String) throws {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        let text = String(repeating: "x", count: 1 << 20)
        let batch = try ArrowRecordBatch([
            "id": [1, 2, 3], "region": [text, text, text], "price": [1.0, 2.0, 3.0],
        ])
        let (header, body) = DatabaseFixtures.message(batch)
        var parts: BatchParts = try #require(
            try log.database.writer(
                table: "t", schemaMessage: DatabaseFixtures.schemaMessage(batch.schema)
            )
            .parts(
                dataHeader: header, dataBody: body,
                appMetadata: ByteBuffer(string: #"{"operation": "\#(operation)"}"#), streamID: 1))
        try log.commit(parts.next())
        try log.write([Row(id: 1)])
        let schema = ArrowSchema([fields[3], ArrowField("cost", .float64), fields[1]])
        try log.commit(
            log.database.commands.redefineTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema),
                renamed: ["cost": "price"], defaults: nil))
        #expect(try contents(log.database).rowCount == 1)
        let (restored, index) = (Database(), log.database.lastApplied)
        try restored.restore(from: SnapshotChunks(of: log.database), index: index)
        while !parts.isComplete { try log.commit(parts.next()) }
        _ = restored.apply(log.entries.filter { $0.index > index })

        let live: [Bool?] = [operation == "merge" ? true : nil, nil, nil]
        let expected = try ArrowRecordBatch([
            "live": live, "cost": [1.0, 2.0, 3.0], "id": [1, 2, 3],
        ])
        #expect(try contents(restored).columns == expected.columns)
        #expect(restored.stateHash() == log.database.stateHash())
    }

    // MARK: marble.add_columns

    private func createGrowing() throws {
        let schema = ArrowSchema([fields[1]], metadata: ["marble.add_columns": "true"])
        try log.commit(
            log.database.createTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema), primaryKey: ["id"]
            ))
    }

    private func preparation(_ added: [ArrowField]) throws -> ByteBuffer? {
        try log.database.commands.openWriter(
            table: "t",
            schemaMessage: DatabaseFixtures.schemaMessage(ArrowSchema([fields[1]] + added)),
            canAlter: true
        ).preparation?.command
    }

    @Test func `concurrent streams add each column once, and the first type wins`() throws {
        try createGrowing()
        let streams: [[ArrowField]] = [
            [ArrowField("a", .int64, nullable: false), ArrowField("n", .null)],
            [ArrowField("b", .utf8), ArrowField("a", .utf8)], [ArrowField("n", .bool)],
        ]
        for command in try streams.compactMap(preparation) { try log.commit(command) }
        #expect(
            try contents().schema.fields == [
                fields[1], ArrowField("a", .int64), ArrowField("n", .bool), ArrowField("b", .utf8),
            ])
        #expect(try preparation(streams[0]) == nil)
        #expect(
            #expect(throws: DatabaseError.self) { try preparation(streams[1]) }?.reason
                == .schemaMismatch)
    }

    @Test func `an empty list gets its type after columns were added, and old batches still apply`()
        throws
    {
        try createGrowing()
        try log.commit(
            #require(
                try preparation([
                    ArrowField("a", .int64), ArrowField("tags", .list(ArrowField("item", .null))),
                ])))
        try log.commit(log.payload(ArrowRecordBatch(["id": Array(0..<200), "a": Array(0..<200)])))
        let inFlight: ByteBuffer = try log.payload(ArrowRecordBatch(["id": [200], "a": [200]]))
        let added: [ArrowField] = [
            ArrowField("b", .utf8), ArrowField("tags", .list(ArrowField("item", .utf8))),
        ]
        while let command = try preparation(added) { try log.commit(command) }
        try log.commit(inFlight)
        _ = fileNames()
        let hash: UInt64 = log.database.stateHash()
        try log.database.restore(
            from: SnapshotChunks(of: log.database), index: log.database.lastApplied)
        #expect(log.database.stateHash() == hash)
        #expect(try contents().schema.fields[2] == added[1])
        #expect(try contents().columns[1] == ArrowArray(Array(0...200)))
    }

    @Test func `columns beyond the limit, and names that differ only in case, aren't added`() throws
    {
        try createGrowing()
        let many: [ArrowField] = (0..<1000).map { ArrowField("c\($0)", .int8) }
        let late: ByteBuffer = try #require(try preparation([many[0]]))
        try log.commit(#require(try preparation(Array(many[1...]))))
        #expect(
            #expect(throws: DatabaseError.self) { try log.commit(late) }?.code == .resourceExhausted
        )
        #expect(
            #expect(throws: DatabaseError.self) { try preparation([ArrowField("ID", .int8)]) }?
                .reason == .schemaMismatch)
        #expect(try log.database.table(named: "t").schema.fields.count == 1000)
    }
}
