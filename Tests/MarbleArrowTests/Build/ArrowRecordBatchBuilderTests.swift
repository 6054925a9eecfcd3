import MarbleArrow
import Testing

@Suite struct ArrowRecordBatchBuilderTests {
    private static let schema = ArrowSchema([
        ArrowField("city", .utf8), ArrowField("floor", .int8, nullable: false),
        ArrowField("tags", .list(of: .struct([ArrowField("size", .int8)]))),
    ])

    /// A builder with one good row.
    private func begun() -> ArrowRecordBatchBuilder {
        var rows = ArrowRecordBatchBuilder(schema: Self.schema)
        append(to: &rows)
        return rows
    }

    private func append(
        to rows: inout ArrowRecordBatchBuilder, city: String = "Paris", floor: Int = 1,
        size: Int = 1
    ) {
        rows.columns[0].append(city)
        rows.columns[1].append(floor)
        rows.columns[2].appendList { items in
            items.appendStruct { fields in fields[0].append(size) }
        }
    }

    private func mistake(_ fill: (inout ArrowRecordBatchBuilder) -> Void) throws -> String {
        var rows = begun()
        fill(&rows)
        let error = #expect(throws: ArrowError.self) { try rows.makeBatch() }
        #expect(error?.code == .invalidArgument)
        // The builder begins anew.
        #expect(rows.rowCount == 0)
        append(to: &rows)
        #expect(try rows.makeBatch() == begun().copied())
        return error?.message ?? ""
    }

    @Test func `a mistake is named with its column and row`() throws {
        #expect(
            try mistake { append(to: &$0, floor: 1000) }
                == "column \"floor\" in row 1: 1000 doesn't fit a column of int8")
        #expect(
            try mistake { append(to: &$0, size: 128) }
                == "column \"tags\" in row 1: field \"size\": 128 doesn't fit a column of int8")
        #expect(
            try mistake {
                $0.columns[0].append(5)
                $0.columns[1].append("Paris")
                $0.columns[2].append(true)
            }
                == "column \"city\" in row 1: a value of type integer can't be appended to a column of string"
        )
        #expect(
            try mistake {
                append(to: &$0, city: "")
                $0.columns[0].appendNull()
                $0.columns[1].appendNull()
                $0.columns[2].appendNull()
            } == "column \"floor\" in row 2: is null, but the column is not nullable")
        #expect(
            try mistake { $0.columns[0].append("Rome") }
                == "column \"floor\" has 1 values, but \"city\" has 2: append one to each column, row by row"
        )
    }

    @Test func `the first row with a mistake is named, whatever its column`() throws {
        let message = try mistake {
            append(to: &$0, size: 1000)
            append(to: &$0, floor: -1000)
        }
        #expect(message.contains("\"tags\" in row 1"))
    }

    @Test(
        arguments: [
            (.fixedSizeList(of: .int8, size: 2), "a list received 1 items instead of 2"),
            (
                .struct([ArrowField("a", .int8), ArrowField("b", .int8)]),
                "field \"b\" received 0 values instead of one"
            ),
            (.map(key: .utf8, value: .int8), "a map received 1 keys, but 0 values"),
            (.dictionary(of: .int8, index: .int8), "can't be appended"),
            (.runEndEncoded(of: .int8), "can't be appended"),
            (.union(ArrowUnionType(.dense, [ArrowField("a", .int8)])), "union with type ID 5"),
            (.decimal32(precision: 9, scale: 0), "integer"),
            (.interval(.dayTime), "days and milliseconds"),
        ] as [(ArrowType, String)])
    func `a value of the wrong shape is a mistake, too`(type: ArrowType, flaw: String) throws {
        let column = ArrowColumnBuilder(type)
        switch type {
        case .fixedSizeList: column.appendList { $0.append(1) }
        case .struct: column.appendStruct { $0[0].append(1) }
        case .map: column.appendMap { keys, _ in keys.append("a") }
        case .union: column.appendUnion(typeID: 5) { $0.append(1) }
        case .interval: column.append(ArrowInterval(months: 1))
        case .decimal32: column.append(7)
        default: column.append("text")
        }
        let error = #expect(throws: ArrowError.self) { try column.makeArray() }
        #expect(error?.message.hasPrefix("row 0: ") == true)
        #expect(error?.message.contains(flaw) == true, "\(error?.message ?? "")")
        column.appendNull()
        #expect(try column.makeArray().length == 1)
    }

    @Test func `more values than a dictionary's index can number are a mistake`() {
        let column = ArrowColumnBuilder(.dictionary(of: .int64, index: .int8))
        for number in 0..<129 { column.append(number) }
        let error = #expect(throws: ArrowError.self) { try column.makeArray() }
        #expect(error?.message.hasPrefix("row 128: ") == true)
    }

    @Test func `a copy goes its own way`() throws {
        var rows = begun()
        var copy = rows
        append(to: &copy, city: "Rome")
        append(to: &rows, city: "Oslo")
        append(to: &rows, city: "Bern")
        #expect(rows.rowCount == 3 && copy.rowCount == 2)
        let (first, second) = (try rows.makeBatch(), try copy.makeBatch())
        #expect((0..<3).map { first.columns[0].string(at: $0) } == ["Paris", "Oslo", "Bern"])
        #expect((0..<2).map { second.columns[0].string(at: $0) } == ["Paris", "Rome"])
        #expect(first.slice(offset: 0, length: 1) == second.slice(offset: 0, length: 1))
    }

    @Test func `a copy has the values of every type`() throws {
        let batch = Samples.every(rowCount: 40)
        var rows = ArrowRecordBatchBuilder(schema: batch.schema)
        for row in 0..<20 { rows.append(from: batch, row: row) }
        var copy = rows
        for row in 20..<40 {
            copy.append(from: batch, row: row)
            rows.append(from: batch, row: 59 - row)
        }
        #expect(try copy.makeBatch() == batch)
        #expect(try rows.makeBatch() == batch.take(rows: Array(0..<20) + (20..<40).reversed()))
    }
}

extension ArrowRecordBatchBuilder {
    fileprivate func copied() -> ArrowRecordBatch {
        var copy = self
        return copy.finish()
    }
}
