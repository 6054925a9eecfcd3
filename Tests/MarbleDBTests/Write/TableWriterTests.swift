import MarbleArrow
import MarbleDB
import NIOCore
import Testing

@Suite struct TableWriterTests {
    typealias Row = DatabaseFixtures.Row

    private func error(_ body: () throws -> Void) -> DatabaseError? {
        do {
            try body()
            return nil
        } catch {
            return error as? DatabaseError
        }
    }

    private func keyed() throws -> LoggedDatabase {
        let log = LoggedDatabase()
        try log.create(primaryKey: ["id"])
        return log
    }

    @Test(arguments: [
        #"{"operation": "replace"}"#, #"{"opeartion": "upsert"}"#, #"{"session": "s"}"#,
        #"{"sequence": 1}"#, #"{"session": "", "sequence": 1}"#, #"[]"#, #"{"#,
        #"{"session": "s", "sequence": -1}"#, #"{"session": "s", "sequence": 1.5}"#,
        #"{"session": 1, "sequence": 1}"#,
    ])
    func `app_metadata that makes no sense is refused`(metadata: String) throws {
        let log = try keyed()
        let error = error { try log.write([Row(id: 1)], appMetadata: metadata) }
        #expect(error?.code == .invalidArgument)
        #expect(error?.message.contains("app_metadata") == true)
    }

    @Test func `nulls in the key are refused, also in deletes`() throws {
        let log = try keyed()
        var builder = ArrowRecordBatchBuilder(schema: DatabaseFixtures.schema)
        builder.columns[0].append("eu")
        for column in 1...3 { builder.columns[column].appendNull() }
        let batch = builder.finish()
        let message = error { _ = try log.payload(batch) }?.message ?? ""
        #expect(message.contains("column \"id\" holds nulls, the first in row 0 "), "\(message)")
        let delete = #"{"operation": "delete"}"#
        #expect(
            error { _ = try log.payload(batch.select([1]), appMetadata: delete) }?.code
                == .invalidArgument)
    }

    @Test func `a schema that is not the table's is refused with the difference`() throws {
        let log = try keyed()
        let fields = DatabaseFixtures.schema.fields
        var otherType = fields
        otherType[2] = ArrowField("price", .utf8)
        let cases: [([ArrowField], String)] = [
            (fields + [ArrowField("more", .int8)], "no column \"more\""),
            (fields + [fields[0]], "two columns \"region\""),
            ([fields[0]], "\"id\" of the primary key is missing"),
            (
                otherType,
                "\"price\" is string, in the table it is double (cast it to double before it is sent)"
            ),
        ]
        for (fields, text) in cases {
            let error = error {
                _ = try log.database.writer(
                    table: "t",
                    schemaMessage: DatabaseFixtures.schemaMessage(ArrowSchema(fields)))
            }
            #expect(error?.code == .failedPrecondition)
            #expect(error?.message.contains(text) == true, "\(error?.message ?? "")")
        }
    }

    @Test func `names of columns are the same only if their bytes are`() throws {
        let log = LoggedDatabase()
        let (composed, decomposed) = ("caf\u{E9}", "cafe\u{301}")
        try log.commit(
            log.database.createTableCommand(
                name: "t",
                schemaMessage: DatabaseFixtures.schemaMessage(
                    ArrowSchema([ArrowField(composed, .int64)])), primaryKey: nil))
        let other = error {
            _ = try log.database.writer(
                table: "t",
                schemaMessage: DatabaseFixtures.schemaMessage(
                    ArrowSchema([ArrowField(decomposed, .int64)])))
        }
        #expect(other?.code == .failedPrecondition)
        #expect(other?.message.contains("a different Unicode encoding") == true)
        var request = ScanRequest(table: "t")
        request.columns = [composed]
        #expect(try log.database.schema(of: request).fields.count == 1)
        request.columns = [decomposed]
        #expect(error { _ = try log.database.schema(of: request) }?.code == .invalidArgument)
    }

    @Test func `values of another extension type are refused, plain ones are taken`() throws {
        let log = LoggedDatabase()
        func schema(_ frequency: String?) -> ArrowSchema {
            var field = ArrowField("v", .int64)
            if let frequency {
                field.extensionName = "pandas.period"
                field.extensionMetadata = frequency
            }
            return ArrowSchema([field])
        }
        try log.commit(
            log.database.createTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema("D")),
                primaryKey: nil))
        func write(_ frequency: String?) throws {
            var builder = ArrowRecordBatchBuilder(schema: schema(frequency))
            builder.columns[0].append(1)
            try log.commit(try log.payload(builder.finish()))
        }
        try write("D")
        try write(nil)
        let refusal = error { try write("M") }
        #expect(refusal?.code == .failedPrecondition)
        #expect(
            refusal?.message.contains(
                "\"v\" has the extension type pandas.period M, in the table it is pandas.period D")
                == true, "\(refusal?.message ?? "")")
        #expect(try log.database.table(named: "t").schema == schema("D"))
        #expect(try log.database.table(named: "t").rowCount == 2)
    }

    @Test func `a primary key in the stream's metadata must be the table's`() throws {
        let log = try keyed()
        for (key, isRight) in [("id", true), ("region", false)] {
            let schema = ArrowSchema(
                DatabaseFixtures.schema.fields, metadata: ["marble.primary_key": key])
            let error = error {
                _ = try log.database.writer(
                    table: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema))
            }
            #expect(error?.code == (isRight ? nil : .failedPrecondition))
        }
    }

    @Test func `a stream of key columns may only delete`() throws {
        let log = try keyed()
        let keys = DatabaseFixtures.batch([Row(id: 1)]).select([1])
        #expect(error { _ = try log.payload(keys) }?.code == .failedPrecondition)
    }

    /// The same rows as another tool types and orders them.
    private func typedOtherwise(_ rows: [Row]) -> ArrowRecordBatch {
        let schema = ArrowSchema([
            ArrowField("price", .float32), ArrowField("region", .dictionary(of: .utf8View)),
            ArrowField("id", .float64),
        ])
        var builder = ArrowRecordBatchBuilder(schema: schema)
        for row in rows {
            builder.columns[0].append(row.price ?? 0)
            builder.columns[1].append(row.region)
            builder.columns[2].append(Double(row.id))
        }
        return builder.finish()
    }

    @Test func `rows of other types become the table's, and missing columns null`() throws {
        let log = try keyed()
        let rows = [
            Row(id: 1, price: 0.5, live: nil), Row(region: "ü", id: 2, price: 2, live: nil),
        ]
        try log.commit(try log.payload(typedOtherwise(rows)))
        #expect(try log.rows() == rows)
        let delete = #"{"operation": "delete"}"#
        let keys = typedOtherwise([rows[0]])
        let receipt = try log.commit(try log.payload(keys.select([2]), appMetadata: delete))
        #expect(receipt.rowCount == 1)
        #expect(try log.rows() == [rows[1]])
        #expect(try log.commit(try log.payload(keys, appMetadata: delete)).rowCount == 0)
    }

    @Test func `a value that doesn't fit is named, and nothing of its batch is written`() throws {
        let log = try keyed()
        var builder = ArrowRecordBatchBuilder(
            schema: ArrowSchema([ArrowField("id", .float64), ArrowField("live", .bool)]))
        for id in [1, 2, 2.5, 3.5] {
            builder.columns[0].append(id)
            builder.columns[1].append(true)
        }
        let batch = builder.finish()
        let error = error { _ = try log.payload(batch) }
        #expect(error?.code == .invalidArgument)
        #expect(error?.message.contains("column \"id\" is int64: row 2 ") == true)
        #expect(error?.message.contains("has 2.5 (double)") == true)
    }

    @Test func `only columns that may hold nulls may be missing, unless rows are deleted`() throws {
        let log = LoggedDatabase()
        let schema = ArrowSchema([
            ArrowField("id", .int64), ArrowField("name", .utf8, nullable: false),
            ArrowField("note", .utf8),
        ])
        try log.commit(
            log.database.createTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema),
                primaryKey: ["id"]))
        var builder = ArrowRecordBatchBuilder(schema: schema.select([0, 2]))
        builder.columns[0].append(1)
        builder.columns[1].append("n")
        let batch = builder.finish()
        #expect(
            error { _ = try log.payload(batch) }?.message.contains("\"name\" is missing") == true)
        try log.commit(try log.payload(batch, appMetadata: #"{"operation": "delete"}"#))
    }

    @Test func `a point in time is the same in every zone, and its bytes stay as they are`() throws
    {
        let log = LoggedDatabase()
        func column(_ zone: String) -> ArrowSchema {
            ArrowSchema([ArrowField("at", .timestamp(.microsecond, timezone: zone))])
        }
        try log.commit(
            log.database.createTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(column("UTC")),
                primaryKey: nil))
        var builder = ArrowRecordBatchBuilder(schema: column("Etc/UTC"))
        builder.columns[0].append(5)
        let batch = builder.finish()
        let payload = try log.payload(batch)
        let header = DatabaseFixtures.message(batch).header
        #expect(
            [UInt8](payload.readableBytesView).dropFirst(32)
                .starts(with: [UInt8](header.readableBytesView)))
        try log.commit(payload)
    }

    @Test func `a key of views is kept as plain text`() throws {
        for (view, plain): (ArrowType, ArrowType) in [
            (.utf8View, .utf8), (.binaryView, .binary), (.dictionary(of: .utf8View), .utf8),
        ] {
            let log = LoggedDatabase()
            let schema = ArrowSchema(
                [ArrowField("key", view), ArrowField("other", .utf8View)],
                metadata: ["marble.primary_key": "key"])
            try log.commit(
                log.database.createTableCommand(
                    name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema),
                    primaryKey: nil))
            let made = try log.database.table(named: "t")
            #expect(made.schema.fields.map(\.type) == [plain, .utf8View])
            #expect(made.primaryKey == ["key"])
            var builder = ArrowRecordBatchBuilder(schema: schema)
            for text in ["b", "a", "b"] {
                builder.columns[0].append(text)
                builder.columns[1].append("x")
            }
            try log.commit(try log.payload(builder.finish()))
            let scan = try log.database.scan(ScanRequest(table: "t"))
            let keys = try #require(try scan.next()).columns[0]
            #expect(
                (0..<keys.length).map { Array(keys.bytes(at: $0)) } == [
                    Array("a".utf8), Array("b".utf8),
                ])
        }
    }

    @Test func `a missing table is only described until its first batch is known to be valid`()
        throws
    {
        let log = LoggedDatabase()
        let batch = DatabaseFixtures.batch([Row(id: 1)])
        func open(_ schema: ArrowSchema) throws -> TableWriter {
            try log.database.commands.openWriter(
                table: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema), canAlter: true)
        }
        func encode(_ batch: ArrowRecordBatch, _ writer: TableWriter, _ metadata: String = "")
            throws
        {
            let message = DatabaseFixtures.message(batch)
            _ = try writer.encode(
                dataHeader: message.header, dataBody: message.body,
                appMetadata: ByteBuffer(string: metadata))
        }
        let delete = #"{"operation": "delete"}"#
        let keys = try batch.select([1]).with(
            schema: ArrowSchema([batch.schema.fields[1]], metadata: ["marble.primary_key": "id"]))
        for columns in [keys, batch.select([1]), batch] {
            let error = error { try encode(columns, open(columns.schema), delete) }
            #expect(error?.code == .notFound)
        }
        let writer = try open(batch.schema)
        try encode(batch, writer)
        #expect(log.database.tables.isEmpty)
        try log.commit(try #require(writer.preparation).command)
        #expect(try open(batch.schema).preparation == nil)
        try log.write([Row(id: 1)])
        #expect(try log.rows() == [Row(id: 1)])
    }

    @Test func `a batch above the limit is refused`() throws {
        var configuration = DatabaseConfiguration()
        configuration.batchByteCountMax = 1000
        let log = LoggedDatabase(configuration: configuration)
        try log.create()
        try log.write([Row(id: 1)])
        let rows = (0..<100).map { Row(id: $0) }
        let refusal = error { try log.write(rows) }
        #expect(refusal?.code == .resourceExhausted)
        #expect(refusal?.message.contains("the batch exceeds the limit of 1000 B;") == true)
    }

    @Test func `the proposal holds the client's bytes as they came`() throws {
        let log = try keyed()
        let batch = DatabaseFixtures.batch([Row(id: 1), Row(id: 2)])
        let payload = try log.payload(batch)
        let message = DatabaseFixtures.message(batch)
        let bytes = [UInt8](payload.readableBytesView)
        #expect(
            bytes.suffix(message.body.readableBytes) == [UInt8](message.body.readableBytesView)[...]
        )
        #expect(
            bytes.dropFirst(32).starts(with: [UInt8](message.header.readableBytesView)))
    }

    @Test(arguments: [ArrowCompression.lz4, .zstd])
    func `a compressed batch is proposed as if it had come without compression`(
        compression: ArrowCompression
    ) throws {
        let log = try keyed()
        let rows = (0..<100).map { Row(id: $0, price: $0 % 3 == 0 ? nil : Double($0)) }
        let batch = DatabaseFixtures.batch(rows)
        let plain = try log.payload(batch)
        let compressed = try log.payload(batch, compression: compression)
        let body = DatabaseFixtures.message(batch).body.readableBytes
        #expect(
            compressed.readableBytesView.suffix(body) == plain.readableBytesView.suffix(body))
        try log.commit(compressed)
        #expect(try log.rows() == rows)
    }

    @Test(arguments: [ArrowCompression.lz4, .zstd])
    func `a compressed batch counts with its size after decompression`(
        compression: ArrowCompression
    ) throws {
        var configuration = DatabaseConfiguration()
        configuration.batchByteCountMax = 10_000
        let log = LoggedDatabase(configuration: configuration)
        try log.create()
        let batch = DatabaseFixtures.batch((0..<1000).map { _ in Row(id: 7) })
        #expect(
            DatabaseFixtures.message(batch, compression: compression).body.readableBytes < 10_000)
        let error = error { _ = try log.payload(batch, compression: compression) }
        #expect(error?.code == .resourceExhausted)
        #expect(error?.message.contains("10000") == true)
    }

    @Test func `damaged Arrow data is refused by the writer or applied without harm`() throws {
        let log = try keyed()
        let batch = DatabaseFixtures.batch([Row(id: 1), Row(region: "é", id: 2)])
        let writer = try log.database.writer(
            table: "t", schemaMessage: DatabaseFixtures.schemaMessage(batch.schema))
        let (header, body) = DatabaseFixtures.message(batch)
        for position in 0..<header.readableBytes + body.readableBytes {
            var damaged = (header: header, body: body)
            if position < header.readableBytes {
                damaged.header.setInteger(
                    (header.getInteger(at: position, as: UInt8.self) ?? 0) ^ 0x41, at: position)
            } else {
                let position = position - header.readableBytes
                damaged.body.setInteger(
                    (body.getInteger(at: position, as: UInt8.self) ?? 0) ^ 0xC1, at: position)
            }
            guard
                let payload = try? writer.encode(
                    dataHeader: damaged.header, dataBody: damaged.body, appMetadata: ByteBuffer())
            else { continue }
            // What the writer takes can be applied.
            try log.commit(payload)
        }
        #expect(try !log.rows().isEmpty)
    }

    @Test func `dictionary columns are taken as the values that their numbers stand for`() throws {
        let log = try keyed()
        var fields = DatabaseFixtures.schema.fields
        fields[0].type = .dictionary(of: .utf8, index: .int8)
        var builder = ArrowRecordBatchBuilder(schema: ArrowSchema(fields))
        for id in 0..<4 {
            builder.columns[0].append(id % 2 == 0 ? "eu" : "us")
            builder.columns[1].append(id)
            builder.columns[2].append(0.5)
            builder.columns[3].append(true)
        }
        try log.commit(try log.payload(builder.finish()))
        #expect(
            try log.rows()
                == (0..<4).map {
                    Row(region: $0 % 2 == 0 ? "eu" : "us", id: $0, price: 0.5, live: true)
                })
    }

    @Test func `a table made of a schema with dictionaries holds their values`() throws {
        let log = LoggedDatabase()
        let schema = ArrowSchema([
            ArrowField("id", .int64), ArrowField("word", .list(of: .dictionary(of: .utf8))),
        ])
        try log.commit(
            log.database.createTableCommand(
                name: "words", schemaMessage: DatabaseFixtures.schemaMessage(schema),
                primaryKey: ["id"]))
        let made = try log.database.table(named: "words")
        #expect(made.schema == schema.withoutDictionaries)
        guard
            case .schema(let sent) = try ArrowIPC.decodeMessage(
                header: ArrowBuffer(Array(made.schemaMessage.readableBytesView)))
        else {
            Issue.record("the table's schema message is none")
            return
        }
        #expect(sent == made.schema)
    }

    @Test func `a few numbers can't stand for more bytes than a batch may have`() throws {
        var configuration = DatabaseConfiguration()
        configuration.batchByteCountMax = 100_000
        let log = LoggedDatabase(configuration: configuration)
        try log.create()
        var fields = DatabaseFixtures.schema.fields
        fields[0].type = .dictionary(of: .utf8)
        var builder = ArrowRecordBatchBuilder(schema: ArrowSchema(fields))
        let long = String(repeating: "x", count: 10_000)
        for id in 0..<20 {
            builder.columns[0].append(long)
            builder.columns[1].append(id)
            builder.columns[2].appendNull()
            builder.columns[3].appendNull()
        }
        let batch = builder.finish()
        let error = error { _ = try log.payload(batch) }
        #expect(error?.code == .resourceExhausted)
        #expect(error?.message.contains("\"region\"") == true)
    }

    @Test func `columns of types that have no order can't be keys`() throws {
        for type: ArrowType in [.list(of: .int8), .null, .interval(.yearMonth)] {
            let schema = ArrowSchema([ArrowField("key", type)])
            let error = error {
                _ = try LoggedDatabase().database.createTableCommand(
                    name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema),
                    primaryKey: ["key"])
            }
            #expect(error?.code == .invalidArgument)
            #expect(error?.message.contains("\"key\" is of type \(type)") == true)
        }
    }

    @Test func `nested columns are kept, merged and read as they were written`() throws {
        let log = LoggedDatabase()
        let fields: [ArrowField] = [
            ArrowField("id", .int64), ArrowField("tags", .list(of: .utf8)),
            ArrowField("place", .struct([ArrowField("x", .float64), ArrowField("y", .utf8View)])),
            ArrowField("counts", .map(key: .utf8, value: .int32)),
        ]
        let schema = ArrowSchema(fields)
        try log.commit(
            log.database.createTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema),
                primaryKey: ["id"]))
        func row(_ id: Int64, _ version: Int64) -> [ArrowValue] {
            let tags = (0..<version).map { ArrowValue.text("tag \($0)") }
            let entry = ArrowValue.Entry(key: .text("n"), value: .int(version))
            return [
                .int(id), .list(tags), .structure([.double(Double(id)), .text("place \(id)")]),
                .map([entry]),
            ]
        }
        for version: Int64 in 1...3 {
            for id: Int64 in 0..<200 where id % version == 0 {
                var builder = ArrowRecordBatchBuilder(schema: schema)
                for (column, value) in zip(builder.columns, row(id, version)) {
                    column.append(value)
                }
                try log.commit(try log.payload(builder.finish()))
            }
        }
        let scan = try log.database.scan(ScanRequest(table: "t"))
        var seen: [ArrowValue: [ArrowValue]] = [:]
        while let batch = try scan.next() {
            for index in 0..<batch.rowCount {
                let values = batch.columns.map { $0.value(at: index) }
                seen[values[0]] = values
            }
        }
        #expect(seen.count == 200)
        for id: Int64 in 0..<200 {
            let version: Int64 = id % 3 == 0 ? 3 : id % 2 == 0 ? 2 : 1
            #expect(seen[.int(id)] == row(id, version))
        }
    }
}
