/// Writes record batches as CSV: a header, and one line per row.
///
/// Output is buffered until you call `takeBytes`. Call it after each batch to limit memory use. To
/// write a batch to a file, use `ArrowRecordBatch.write(csvFile:format:)`.
///
/// Dates and times are written in ISO 8601 format, binary values in hexadecimal, and lists and
/// other nested values as JSON. An empty string is quoted, because an unquoted empty value
/// represents a null.
public struct ArrowCSVWriter {
    /// The schema that every batch must match.
    public let schema: ArrowSchema
    private let separator: UInt8
    private let quote: UInt8
    private let decimalPoint: UInt8
    private let null: [UInt8]
    private let nulls: CSVNulls
    private var output = ArrowMemory(capacity: 0)

    /// Creates a writer and writes the header. Throws `invalidArgument` if the format's characters
    /// are not ASCII.
    public init(
        schema: ArrowSchema, format: ArrowCSVFormat = ArrowCSVFormat()
    ) throws(ArrowError) {
        self.schema = schema
        separator = try ArrowCSVFormat.byte(format.separator ?? ",", "separator")
        quote = try ArrowCSVFormat.byte(format.quote, "quote")
        decimalPoint = try ArrowCSVFormat.byte(format.decimalPoint ?? ".", "decimal point")
        null = Array((format.nullTexts?.first ?? "").utf8)
        nulls = CSVNulls(format.nullTexts)
        guard format.hasHeader else { return }
        for (position, field) in schema.fields.enumerated() {
            if position > 0 { output.append(separator) }
            append(text: field.name)
        }
        output.append(UInt8(ascii: "\n"))
    }

    /// Appends the rows of a batch. Throws `invalidArgument` if its columns do not match the
    /// schema.
    public mutating func write(_ batch: ArrowRecordBatch) throws(ArrowError) {
        guard batch.schema.hasSameTypes(as: schema) else {
            throw ArrowError(
                .invalidArgument, "rows of \(batch.schema) can't be written as those of \(schema)")
        }
        for row in 0..<batch.rowCount {
            for (position, column) in batch.columns.enumerated() {
                if position > 0 { output.append(separator) }
                append(column, row)
            }
            output.append(UInt8(ascii: "\n"))
        }
    }

    /// Removes and returns the output buffered since the last call.
    public mutating func takeBytes() -> ArrowBuffer {
        defer { output = ArrowMemory(capacity: 0) }
        return output.buffer()
    }

    private func append(_ column: ArrowArray, _ row: Int) {
        if column.isNull(row) { return append(null) }
        switch column.type {
        case .int8, .int16, .int32, .int64: append(column.int64(at: row))
        case .timestamp(let unit, let zone): append(column.int64(at: row), unit, zone: zone)
        case .utf8, .largeUtf8, .utf8View: column.withBytes(at: row) { append(text: $0) }
        case .float32: append(number: "\(Float(column.double(at: row)))")
        case .float64: append(number: "\(column.double(at: row))")
        default:
            let value = column.value(at: row)
            switch value {
            case .null: append(null)
            case .list, .structure, .map, .union:
                append(text: ArrowJSONFormatter.text(of: column, at: row))
            case .decimal, .double: append(number: ArrowValueText.text(value, column.type))
            default: append(text: ArrowValueText.text(value, column.type))
            }
        }
    }

    private func append(_ bytes: [UInt8]) {
        bytes.withUnsafeBytes { bytes in
            if let base = bytes.baseAddress { output.append(base, count: bytes.count) }
        }
    }

    private func append(_ value: Int64) {
        withUnsafeTemporaryAllocation(byteCount: 20, alignment: 1) { digits in
            var start = 20
            var rest = value.magnitude
            repeat {
                start -= 1
                digits[start] = UInt8(ascii: "0") + UInt8(truncatingIfNeeded: rest % 10)
                rest /= 10
            } while rest > 0
            if value < 0 {
                start -= 1
                digits[start] = UInt8(ascii: "-")
            }
            if let base = digits.baseAddress { output.append(base + start, count: 20 - start) }
        }
    }

    /// A moment as `ArrowValueText` writes it.
    private func append(_ value: Int64, _ unit: ArrowTimeUnit, zone: String?) {
        let (day, time) = value.floorDivided(by: unit.perSecond * 86_400)
        let date = ArrowCalendar.date(ofDay: day)
        let parts = "0123456789-T:.Z".utf8
        // In nanoseconds, the infinities are within these years.
        guard 0...9999 ~= date.year, value != .max, value != -Int64.max,
            !parts.contains(separator), !parts.contains(quote)
        else {
            let type = ArrowType.timestamp(unit, timezone: zone)
            return append(text: ArrowValueText.text(.int(value), type))
        }
        let (seconds, fraction) = time.floorDivided(by: unit.perSecond)
        append(date.year, digitCount: 4)
        append(date.month, digitCount: 2, behind: "-")
        append(date.day, digitCount: 2, behind: "-")
        append(seconds / 3600, digitCount: 2, behind: "T")
        append(seconds / 60 % 60, digitCount: 2, behind: ":")
        append(seconds % 60, digitCount: 2, behind: ":")
        if unit != .second { append(fraction, digitCount: unit.fractionDigits, behind: ".") }
        if zone != nil { output.append(UInt8(ascii: "Z")) }
    }

    private func append(_ number: Int64, digitCount: Int, behind: Unicode.Scalar? = nil) {
        if let behind { output.append(UInt8(ascii: behind)) }
        var divisor: Int64 = 1
        for _ in 1..<digitCount { divisor *= 10 }
        while divisor > 0 {
            output.append(UInt8(ascii: "0") + UInt8(truncatingIfNeeded: number / divisor % 10))
            divisor /= 10
        }
    }

    private func append(number text: String) {
        guard decimalPoint != UInt8(ascii: ".") else { return append(text: text) }
        append(
            text: String(
                decoding: text.utf8.map { $0 == UInt8(ascii: ".") ? decimalPoint : $0 },
                as: UTF8.self))
    }

    private func append(text: String) {
        var text = text
        text.withUTF8 { append(text: UnsafeRawBufferPointer($0)) }
    }

    /// In quotes only where it has to be.
    private func append(text: UnsafeRawBufferPointer) {
        let needsQuotes =
            text.contains { $0 == separator || $0 == quote || $0 == 0x0A || $0 == 0x0D }
            || text.first == 0x20 || text.last == 0x20 || nulls.contains(text, isText: true)
        guard needsQuotes else {
            if let base = text.baseAddress { output.append(base, count: text.count) }
            return
        }
        output.append(quote)
        for byte in text {
            if byte == quote { output.append(quote) }
            output.append(byte)
        }
        output.append(quote)
    }
}
