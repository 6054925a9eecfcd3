import MarbleArrow
import Testing

@Suite struct ArrowJSONReaderTests {
    private func read(_ text: String) throws -> ArrowRecordBatch {
        try ArrowRecordBatch(json: ArrowBuffer(Array(text.utf8)))
    }

    @Test func `objects become rows, whatever the order of their keys`() throws {
        let batch = try read(
            #"""
            {"id": 1, "name": "a\n\"\u00fc\ud83e\udd80", "tags": ["x", null], "at": "2024-01-31T12:00:00Z"}
            {"name": null, "id": 2.5, "size": {"width": 3}}

            {"id": 3, "tags": []}
            """#)
        #expect(
            batch.schema.fields.map(\.type) == [
                .float64, .utf8, .list(of: .utf8), .timestamp(.microsecond, timezone: "UTC"),
                .struct([ArrowField("width", .int64)]),
            ])
        #expect(try batch.values("id") == [1, 2.5, 3])
        #expect(try batch.values("name") == ["a\n\"ü🦀", nil, nil])
        #expect(try batch.values("tags") == [["x", nil], nil, []] as [[String?]?])
        #expect(batch.column("size")?.value(at: 1) == .structure([.int(3)]))
    }

    @Test func `one array of objects over several lines is read, too`() throws {
        #expect(try read("[\n {\"a\": 1},\n {\n\"a\": 2 }\n]\n").values("a") == [1, 2])
        #expect(try read("[]").rowCount == 0)
        #expect(try read("").rowCount == 0)
    }

    @Test func `values of different kinds are text`() throws {
        let batch = try read("{\"a\": 1}\n{\"a\": \"x\"}\n{\"a\": [1, 2]}\n")
        #expect(try batch.values("a") == ["1", "x", "[1, 2]"])
    }

    @Test func `errors name the line and the column`() throws {
        func message(_ text: String) -> String {
            do {
                _ = try read(text)
                return "no error"
            } catch {
                return "\(error)"
            }
        }
        #expect(message("{\"a\": 1}\n{\"a\": }\n").contains("line 2: a value was expected"))
        #expect(message("{\"a\": 1}\n{\"a\": 1\n").contains("unexpected end of input"))
        #expect(message("{\"a\": 1}\n7\n").contains("line 2: an object was expected"))
        #expect(message(String(repeating: "{\"a\":", count: 5000)).contains("too deeply"))
        var reader = ArrowJSONReader(schema: ArrowSchema([ArrowField("a", .int8)]))
        reader.append(ArrowBuffer(Array("{\"a\": 1}\n{\"a\": 300}\n".utf8)))
        reader.finish()
        let error = #expect(throws: ArrowError.self) { try reader.next() }
        #expect(error?.message == "line 2, column \"a\": 300 is not a valid int8")
    }

    @Test func `a key that comes late is found for a whole text, else an error`() throws {
        let text = String(repeating: "{\"a\": 1}\n", count: 1000) + "{\"b\": 2}\n"
        let batch = try read(text)
        #expect(batch.schema.fields.map(\.name) == ["a", "b"])
        var reader = ArrowJSONReader(blockByteCount: 100)
        reader.append(ArrowBuffer(Array(text.utf8)))
        reader.finish()
        let error = #expect(throws: ArrowError.self) { while try reader.next() != nil {} }
        #expect(error?.message.contains("line 1001 has the key \"b\"") == true)
    }

    @Test func `what the formatter writes is read with the same values`() throws {
        let types = Samples.types.filter {
            switch $0 {
            case .interval, .union, .float16, .float32, .null, .dictionary(_, .struct, _): false
            default: true
            }
        }
        let batch = Samples.batch(rowCount: 100, schema: Samples.schema(of: types))
        let lines = ArrowJSONFormatter(schema: batch.schema).lines(of: batch)
        for size in [7, 1000, .max] {
            var reader = ArrowJSONReader(schema: batch.schema, blockByteCount: 100)
            let bytes = Array(lines.utf8)
            var batches: [ArrowRecordBatch] = []
            for start in stride(from: 0, to: bytes.count, by: min(size, bytes.count)) {
                let end = min(start + min(size, bytes.count), bytes.count)
                reader.append(ArrowBuffer(Array(bytes[start..<end])))
                while let batch = try reader.next() { batches.append(batch) }
            }
            reader.finish()
            while let batch = try reader.next() { batches.append(batch) }
            let back = try ArrowRecordBatch.concatenate(batches)
            for (field, pair) in zip(batch.schema.fields, zip(batch.columns, back.columns)) {
                #expect(pair.0 == pair.1, "\(field.type)")
            }
        }
    }
}
