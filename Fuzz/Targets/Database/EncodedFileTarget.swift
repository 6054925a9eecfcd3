import MarbleArrow
import MarbleEnvironment

@testable import MarbleStore

/// An encoded table file with changed bytes: each change is an offset in two bytes and a value. The columns are decoded without
/// their checksums, as between two checks and in the SQL process.
enum EncodedFileTarget {
    private struct Row: Codable {
        var id: Int64
        var side: String?
        var price: Double?
        var note: String
        var tags: [String?]?
    }

    private static let rowCount: Int = 300

    private static func row(_ id: Int) -> Row {
        let sides: [String?] = [nil, "buy", "sell"]
        let price: Double? = id % 7 == 0 ? nil : Double(id % 5)
        let tags: [String?]? = id % 4 == 0 ? nil : ["one of the tags", nil]
        return Row(
            id: Int64(id), side: sides[id % 3], price: price,
            note: "a note that is long enough for two blocks, number \(id)", tags: tags)
    }

    /// It has narrow integers, both kinds of dictionary, and compressed flat, nested and view columns.
    private static let original: TableFile = {
        do {
            let rows = try ArrowRowEncoder().encode((0..<rowCount).map(row))
            let views = ArrowColumnBuilder(.utf8View)
            for row in 0..<rowCount { views.append(rows.columns[3].value(at: row)) }
            let schema = ArrowSchema(rows.schema.fields + [ArrowField("view", .utf8View)])
            var writer = try TableFileWriter(
                TableDirectory(fileSystem: VirtualFileSystem(), path: "/tables"), name: "t",
                schema: schema, keyColumns: [0])
            try writer.append(
                ArrowRecordBatch(schema: schema, columns: rows.columns + [views.finish()]))
            return try writer.finish()
        } catch {
            preconditionFailure("the file can't be written: \(error)")
        }
    }()

    static func run(_ changes: UnsafeRawBufferPointer) -> FuzzTarget.Outcome {
        var input = FuzzInput(changes)
        var bytes: [UInt8] = original.bytes.bytes
        while !input.isEmpty { bytes[Int(input.number(UInt16.self)) % bytes.count] = input.byte() }
        let file = ArrowBuffer(bytes)
        _ = try? TableFileContent(file, name: original.name)
        let start: Int = original.content.indexOffset + original.content.index.count
        guard
            let index = try? EncodingIndex(
                file.slice(offset: start, count: file.count - start), of: file, batchCount: 1)
        else { return .refused }
        var outcome: FuzzTarget.Outcome = .accepted
        for position in index.schema.fields.indices {
            do {
                let (column, rowCount) = try index.column(position, ofBatch: 0, .none)
                guard rowCount == Self.rowCount else { throw ArrowError.corruptEncoding }
                _ = try column.array(201..<202)
                _ = try column.array(taking: [250, 3, 77], within: 3..<251)
                _ = try column.array(0..<rowCount)
            } catch {
                outcome = .refused
            }
        }
        return outcome
    }
}
