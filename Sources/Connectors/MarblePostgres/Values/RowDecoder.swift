internal import Foundation
internal import MarbleArrow
internal import MarbleConnector

/// Builds a batch for some columns of a table from PostgreSQL's text.
struct RowDecoder {
    private let table: TargetTable
    private let schema: ArrowSchema
    private let types: [ValueType]
    let builders: [ArrowColumnBuilder]

    init(_ table: TargetTable, columns: [Int]) {
        (self.table, schema) = (table, ArrowSchema(columns.map { table.fields[$0] }))
        types = columns.map { table.types[$0] ?? .varchar }
        builders = schema.fields.map { ArrowColumnBuilder($0.type) }
    }

    /// The caller appends the unchanged values.
    func append(_ row: [Cell]) throws {
        for (column, cell) in row.enumerated() {
            switch cell {
            case .null: builders[column].appendNull()
            case .unchanged: break
            case .text(let text): try text.withUnsafeBytes { try append($0, to: column) }
            }
        }
    }

    /// Appends a line in the text format of `COPY`.
    func append(line: UnsafeRawBufferPointer) throws {
        try append(lines: [line.indices], of: line)
    }

    /// The same for many lines. Decoding one column at a time avoids retaining a builder for each value.
    func append(lines: [Range<Int>], of bytes: UnsafeRawBufferPointer) throws {
        guard lines.allSatisfy({ bytes[$0].last == 0x0A }) else {
            throw ReplicationMessage.malformed
        }
        guard let base = bytes.baseAddress else { return }
        let hasEscapes: Bool = memchr(base, 0x5C, bytes.count) != nil
        var starts: [Int] = lines.map(\.lowerBound)
        for (column, builder) in builders.enumerated() {
            let (type, isLast): (ValueType, Bool) = (types[column], column == builders.count - 1)
            for row in lines.indices {
                let (start, end): (UnsafeRawPointer, UnsafeRawPointer) = (
                    base + starts[row], base + lines[row].upperBound - 1
                )
                let stop: UnsafeRawPointer =
                    memchr(start, 0x09, end - start).map { UnsafeRawPointer($0) } ?? end
                guard (stop == end) == isLast else { throw ReplicationMessage.malformed }
                let field: UnsafeRawBufferPointer = UnsafeRawBufferPointer(
                    start: start, count: stop - start)
                if !hasEscapes || memchr(start, 0x5C, field.count) == nil {
                    do { try ValueText.append(field, as: type, to: builder) } catch {
                        throw misfit(in: column)
                    }
                } else if field.count == 2, field[1] == UInt8(ascii: "N") {
                    builder.appendNull()
                } else {
                    try Self.unescaped(field).withUnsafeBytes { try append($0, to: column) }
                }
                starts[row] += field.count + 1
            }
        }
    }

    func batch() throws -> ArrowRecordBatch {
        try ArrowRecordBatch(
            schema: schema,
            columns: builders.indices.map { column in
                do { return try builders[column].makeArray() } catch { throw misfit(in: column) }
            })
    }

    private func append(_ text: UnsafeRawBufferPointer, to column: Int) throws {
        do { try ValueText.append(text, as: types[column], to: builders[column]) } catch {
            throw misfit(in: column)
        }
    }

    /// `COPY TO` writes no octal or hexadecimal escapes.
    private static func unescaped(_ field: UnsafeRawBufferPointer) -> [UInt8] {
        // For the control characters from 8 on.
        let letters: [UInt8] = Array("btnvfr".utf8)
        var (bytes, rest): ([UInt8], UnsafeRawBufferPointer.Iterator) = ([], field.makeIterator())
        bytes.reserveCapacity(field.count)
        while var byte = rest.next() {
            if byte == 0x5C, let escaped = rest.next() {
                byte = letters.firstIndex(of: escaped).map { UInt8(8 + $0) } ?? escaped
            }
            bytes.append(byte)
        }
        return bytes
    }

    /// It omits the value, because those who can read a source's status may not be allowed to read its tables.
    private func misfit(in column: Int) -> ConnectorError {
        let examples: String =
            switch types[column] {
            case .decimal: ", such as NaN"
            case .list: ", such as an array with several dimensions or a lower bound other than 1"
            case .json: ", such as half of a surrogate pair"
            case .time: ", such as 24:00"
            default: ""
            }
        let name: String = schema.fields[column].name.identifier
        return ConnectorError(
            "column \(name) of table \(table.name.sql) has a value upstream that \(types[column].sql) can't represent\(examples); to store its text, run this in MarbleDB: \(table.conversionToText(of: schema.fields[column].name));"
        )
    }
}
