internal import MarbleArrow
internal import MarbleFiles
internal import MarblePostgresValues
internal import MarbleSQLService

/// Collects the values of `COPY FROM` in columns.
struct CopyRows {
    struct Batch: Sendable {
        let rows: ArrowRecordBatch
        /// The line of each row.
        let lines: [Int]
    }

    let schema: ArrowSchema
    /// The column of the value that was refused, and the beginning of its text.
    private(set) var refused: String?
    private let format: ValueFormat
    private let decoders: [ColumnDecoder]
    private let isNullable: [Bool]
    private let readsDates: [Bool]
    /// Even a null occupies its type's width, which can be far more than its text.
    private let rowByteCountMin: Int
    private var lines: [Int] = []
    private var valueByteCount: Int = 0

    init(_ schema: ArrowSchema, format: ValueFormat, style: TextStyle) throws {
        (self.schema, self.format, isNullable) = (schema, format, schema.fields.map(\.nullable))
        decoders = try schema.fields.map {
            try ColumnDecoder($0, format: format, style: style, checksJSON: true)
        }
        readsDates = schema.fields.map { field in
            switch ValueKind(field) {
            case .date, .timestamp: format == .text
            default: false
            }
        }
        rowByteCountMin = schema.fields.reduce(0) { $0 + $1.type.nullByteCount }
    }

    var columnCount: Int { decoders.count }
    /// An estimate.
    var byteCount: Int { valueByteCount + lines.count * rowByteCountMin }

    mutating func append(_ value: UnsafeRawBufferPointer?, to column: Int) throws {
        guard let value else {
            if isNullable[column] { return decoders[column].appendNull() }
            let name = schema.fields[column].name
            throw WireError(
                .notNullViolation, "column \"\(name)\" is NOT NULL; give each row a value")
        }
        valueByteCount += value.count
        do {
            if readsDates[column], !Self.isISO(value), let iso = CertainDate.isoText(value) {
                try iso.withUnsafeBytes(decoders[column].append)
            } else {
                try decoders[column].append(value)
            }
        } catch {
            let text = String(decoding: value.prefix(100), as: UTF8.self)
            refused = schema.fields[column].name + (format == .text ? ": \"\(text)\"" : "")
            throw error
        }
    }

    /// A quick test for the usual form. Only AM and PM can follow an ISO date in another way.
    private static func isISO(_ text: UnsafeRawBufferPointer) -> Bool {
        text.count >= 10 && text[4] == UInt8(ascii: "-") && text[7] == UInt8(ascii: "-")
            && !text.suffix(12).contains { $0 | 0x20 == UInt8(ascii: "m") }
    }

    mutating func endRow(line: Int) { lines.append(line) }

    mutating func takeBatch() throws -> Batch {
        valueByteCount = 0
        let rows = try ArrowRecordBatch(schema: schema, columns: decoders.map { try $0.finish() })
        precondition(rows.rowCount == lines.count, "no row is incomplete")
        return Batch(rows: rows, lines: exchange(&lines, with: []))
    }
}
