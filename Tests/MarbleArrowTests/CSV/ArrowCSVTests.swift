import Foundation
import MarbleArrow
import Testing

@Suite struct ArrowCSVTests {
    private func read(
        _ text: String, format: ArrowCSVFormat = ArrowCSVFormat(), types: [String: ArrowType] = [:]
    ) throws -> ArrowRecordBatch {
        try ArrowRecordBatch(csv: ArrowBuffer(Array(text.utf8)), format: format, types: types)
    }

    private func message(_ text: String, format: ArrowCSVFormat = ArrowCSVFormat()) -> String {
        do {
            _ = try read(text, format: format)
            return "no error"
        } catch {
            return "\(error)"
        }
    }

    @Test func `types are inferred, and what would lose something as a number is text`() throws {
        let batch = try read(
            """
            int,float,flag,day,at,utc,time,zip,phone,long,mixed,none
            1,1,true,2024-02-29,2024-02-29 12:00:00,2024-02-29T12:00:00Z,12:00:01,01234,+49,12345678901234567890,1,
            -2,2.5e3,False,1969-12-31,2024-02-29 12:00:00.5,2024-02-29T12:00:00+02:00,00:00:00.5,99999,1,1,a,
            """)
        #expect(
            batch.schema.fields.map(\.type) == [
                .int64, .float64, .bool, .date32, .timestamp(.microsecond, timezone: nil),
                .timestamp(.microsecond, timezone: "UTC"), .time64(.microsecond), .utf8, .utf8,
                .utf8,
                .utf8, .utf8,
            ])
        #expect(try batch.values("float") == [1, 2500.0])
        #expect(try batch.values("flag") == [true, false])
        #expect(try batch.values("day") == [19782, -1] as [Int32])
        #expect(try batch.values("utc") == [1_709_208_000_000_000, 1_709_200_800_000_000])
        #expect(try batch.values("none") == [nil, nil] as [String?])
    }

    @Test func `quotes, line ends and a byte-order mark are read as spreadsheets write them`()
        throws
    {
        let expected = try ArrowRecordBatch([
            "id": [1, 2] as [Int?], "text": ["a \"b\", c\nd", ""] as [String?],
        ])
        let plain = "id,text\n1,\"a \"\"b\"\", c\nd\"\n2,\"\"\n"
        let lines = plain.replacing("\nd", with: "\u{1}d").replacing("\n", with: "\r\n")
            .replacing("\u{1}", with: "\n")
        for text in [plain, String(plain.dropLast()), "\u{FEFF}" + plain, lines, plain + "\n\n"] {
            #expect(try read(text) == expected)
        }
        #expect(try read("sep=;\r\nid;text\r\n1;\"a \"\"b\"\", c\nd\"\r\n2;\"\"") == expected)
        #expect(try read("id, text\r1, \"a \"\"b\"\", c\nd\" \r2,\"\"\r") == expected)
    }

    @Test func `the separator is found, or given`() throws {
        let expected = try ArrowRecordBatch([
            "id": [1, 2] as [Int?], "p": ["1,5", "2"] as [String?],
        ])
        for separator in [";", "\t", "|"] {
            let text = "id;p\n1;1,5\n2;2\n".replacing(";", with: separator)
            #expect(try read(text, types: ["p": .utf8]) == expected)
        }
        let german = ArrowCSVFormat(decimalPoint: ",")
        #expect(try read("id;p\n1;1,5\n2;2\n", format: german).values("p") == [1.5, 2])
        #expect(try read("a b\n1 2\n", format: .init(separator: " ")).values("b") == [2])
    }

    @Test func `nulls are nothing, and the usual words for it where text makes no sense`() throws {
        let batch = try read("n,t\n1,NA\nNA,\n,x\n")
        #expect(try batch.values("n") == [1, nil, nil])
        #expect(try batch.values("t") == ["NA", nil, "x"])
        let given = try read("n,t\n-,-\n2,\n", format: ArrowCSVFormat(nullTexts: ["-"]))
        #expect(try given.values("n") == [nil, 2])
        #expect(try given.values("t") == [nil, ""])
    }

    @Test func `dates are read as people write them, unless day and month can't be told apart`()
        throws
    {
        let text = "a,b,c,d\n1.2.2026,2026/02/01,01/02/2026,01.02.2026 12:30\n"
        let batch = try read(text)
        #expect(batch.schema.fields[2].type == .utf8)
        #expect(try batch.values("a") == [20485] as [Int32])
        #expect(try batch.values("b") == [20485] as [Int32])
        #expect(try batch.values("d") == [(20485 * 1440 + 750) * 60_000_000])
        let days = try [ArrowCSVFormat.DateOrder.dayFirst, .monthFirst].map { order in
            try read(text, format: ArrowCSVFormat(dateOrder: order)).values("c", as: Int32.self)
        }
        #expect(days == [[20485], [20455]])
        let error = #expect(throws: ArrowError.self) { try read(text, types: ["c": .date32]) }
        #expect(error?.message.contains("dateOrder") == true)
    }

    @Test func `a schema says which columns are read, and as what`() throws {
        let schema = ArrowSchema([
            ArrowField("price", .decimal128(precision: 9, scale: 2)), ArrowField("id", .uint16),
        ])
        var reader = ArrowCSVReader(schema: schema)
        reader.append(ArrowBuffer(Array("id,name,price\n1,a,2.5\n2,b,1e2\n".utf8)))
        reader.finish()
        let batch = try #require(try reader.next())
        #expect(batch.schema == schema)
        #expect(try batch.values("price") == [Decimal(string: "2.5"), 100])
        #expect(try reader.next() == nil)
    }

    @Test func `errors name the line and the column`() {
        #expect(message("a,b\n1,2\n\n3\n").contains("line 4 has 1 values, but the header has 2"))
        #expect(message("a,b\n1,\"2\n3,4\n").contains("line 2: the quoted value that starts here"))
        #expect(
            message("a,b\n1,\"2\"x\n").contains("line 2: unexpected text after a closing quote"))
        var reader = ArrowCSVReader(schema: ArrowSchema([ArrowField("b", .int8)]))
        reader.append(ArrowBuffer(Array("a,b\n\"x\ny\",1\n2,300\n".utf8)))
        reader.finish()
        let error = #expect(throws: ArrowError.self) { try reader.next() }
        #expect(error?.message == "line 4, column \"b\": \"300\" is not a valid int8")
        let latin = ArrowBuffer(Array("a\ncaf".utf8) + [0xE9, 0x0A])
        let encoding = #expect(throws: ArrowError.self) { try ArrowRecordBatch(csv: latin) }
        #expect(
            encoding?.message.contains("line 2, column \"a\": the text is not in UTF-8") == true)
    }

    @Test func `a type that later values contradict is found anew for a whole text, else an error`()
        throws
    {
        let rows = (0..<300_000).map { "\($0),\($0)" }.joined(separator: "\n")
        let text = "a,b\n" + rows + "\nx,0.5\n"
        let batch = try read(text)
        #expect(batch.schema.fields.map(\.type) == [.utf8, .float64])
        #expect(batch.rowCount == 300_001)
        var reader = ArrowCSVReader(blockByteCount: 1 << 16)
        reader.append(ArrowBuffer(Array(text.utf8)))
        reader.finish()
        let error = #expect(throws: ArrowError.self) { while try reader.next() != nil {} }
        #expect(
            error?.message.contains("line 300002, column \"a\": \"x\" is not a valid int64") == true
        )
        #expect(error?.message.contains("types: [\"a\": .utf8]") == true)
    }

    @Test func `bytes that arrive in pieces give the same rows, wherever they are divided`() throws
    {
        let text = "id,text\r\n1,\"a \"\"b\"\"\r\n\"\r\n2,grüße\r\n3,\"\"\r\n"
        let expected = try read(text)
        for size in 1...text.utf8.count {
            var reader = ArrowCSVReader(schema: expected.schema, blockByteCount: 8)
            var batches: [ArrowRecordBatch] = []
            let bytes = Array(text.utf8)
            for start in stride(from: 0, to: bytes.count, by: size) {
                reader.append(ArrowBuffer(Array(bytes[start..<min(start + size, bytes.count)])))
                while let batch = try reader.next() { batches.append(batch) }
            }
            reader.finish()
            while let batch = try reader.next() { batches.append(batch) }
            #expect(try ArrowRecordBatch.concatenate(batches) == expected, "pieces of \(size)")
        }
    }

    @Test func `damaged text never traps`() throws {
        var random = FixedRandom(state: 3)
        let text = Array(
            "id,text,at\r\n1,\"a \"\"b\"\",2024-01-01\r\n2,x,2024-01-31 10:00:00\n".utf8)
        for _ in 0..<3000 {
            var bytes = text
            for _ in 0..<Int.random(in: 1...6, using: &random) {
                let place = Int.random(in: 0..<bytes.count, using: &random)
                switch Int.random(in: 0..<3, using: &random) {
                case 0: bytes[place] = UInt8.random(in: 0...255, using: &random)
                case 1: bytes.removeSubrange(place...)
                default:
                    bytes.insert(contentsOf: "\"\r\n,;".utf8.shuffled(using: &random), at: place)
                }
                if bytes.isEmpty { break }
            }
            _ = try? ArrowRecordBatch(csv: ArrowBuffer(bytes))
            _ = try? ArrowRecordBatch(json: ArrowBuffer(bytes))
        }
    }

    @Test func `every type that text can hold is written and read again`() throws {
        let types = Samples.flatTypes.filter {
            // Text of any bytes but of a few counts isn't what a column of time can hold.
            if case .interval = $0 { false } else { true }
        }
        let batch = Samples.batch(rowCount: 200, schema: Samples.schema(of: types))
        var writer = try ArrowCSVWriter(schema: batch.schema)
        try writer.write(batch)
        var reader = ArrowCSVReader(schema: batch.schema)
        reader.append(writer.takeBytes())
        reader.finish()
        let back = try #require(try reader.next())
        for (field, pair) in zip(batch.schema.fields, zip(batch.columns, back.columns)) {
            #expect(pair.0 == pair.1, "\(field.type)")
        }
    }

    @Test func `a format is written as it is read`() throws {
        let batch = try ArrowRecordBatch(["a": [1.5, nil], "b;c": ["", "-"] as [String?]])
        let format = ArrowCSVFormat(separator: ";", nullTexts: ["-"], decimalPoint: ",")
        var writer = try ArrowCSVWriter(schema: batch.schema, format: format)
        try writer.write(batch)
        let bytes = writer.takeBytes()
        #expect(String(decoding: bytes, as: UTF8.self) == "a;\"b;c\"\n1,5;\n-;\"-\"\n")
        #expect(try ArrowRecordBatch(csv: bytes, format: format) == batch)
        #expect(throws: ArrowError.self) {
            try ArrowCSVWriter(schema: batch.schema, format: .init(separator: "→"))
        }
    }
}
