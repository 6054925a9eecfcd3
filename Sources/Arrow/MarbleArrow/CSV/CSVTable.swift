/// The columns of a CSV text that are read, and the rows that have been read of them.
final class CSVTable {
    /// The names of all columns that the text has.
    let names: [String]
    let scanner: CSVScanner
    let schema: ArrowSchema
    private let format: ArrowCSVFormat
    private let nulls: CSVNulls
    private let usual: UsualForm
    /// For each column of the schema its place in the text.
    private let positions: [Int]
    private let columns: [TextColumn]
    /// Whether a column's type was inferred.
    private let isInferred: [Bool]
    private var scratch: [UInt8] = []

    init(
        _ start: CSVStart, _ window: UnsafeRawBufferPointer, format: ArrowCSVFormat,
        nulls: CSVNulls,
        schema: ArrowSchema?, types: [String: ArrowType], _ input: TextInput
    ) throws(ArrowError) {
        scanner = start.scanner
        self.format = format
        self.nulls = nulls
        // What is wrong with the rows is said when they are read.
        let rest = UnsafeRawBufferPointer(rebasing: window[start.byteCount...])
        let sample = try? start.scanner.scan(rest, isEnd: input.isEnd(window))
        let usual = UsualForm(
            decimalPoint: try ArrowCSVFormat.byte(
                format.decimalPoint ?? Self.decimalPoint(sample, rest, start.scanner),
                "decimal point"), dateOrder: format.dateOrder)
        self.usual = usual
        for name in types.keys where !start.names.contains(name) {
            throw Self.missing(name, start.names)
        }
        var names = start.names
        var fields: [ArrowField] = []
        if let schema {
            fields = schema.fields
            positions = try fields.enumerated().map { place, field throws(ArrowError) in
                let found =
                    format.hasHeader
                    ? start.names.firstIndex { $0.exact == field.name.exact }
                    : place < start.names.count ? place : nil
                guard let found else { throw Self.missing(field.name, start.names) }
                return found
            }
            isInferred = fields.map { _ in false }
        } else {
            var kinds = [TextKind](repeating: .nothing, count: start.names.count)
            if let sample { Self.infer(sample, rest, nulls, usual, &kinds) }
            // Some tools end each line with a separator.
            if start.unnamedCount > 0, start.names.count > 1, kinds.last == .nothing {
                names.removeLast()
            }
            fields = zip(names, kinds).map { ArrowField($0, types[$0] ?? $1.type) }
            positions = Array(names.indices)
            isInferred = names.map { types[$0] == nil }
        }
        self.names = names
        self.schema = schema ?? ArrowSchema(fields)
        columns = try fields.map { field throws(ArrowError) in try TextColumn(field) }
    }

    private static func missing(_ name: String, _ names: [String]) -> ArrowError {
        ArrowError(
            .invalidArgument,
            "the CSV has no column \"\(name)\"; it has: \(names.joined(separator: ", "))")
    }

    // MARK: Types

    func infer(_ block: CSVBlock, _ window: UnsafeRawBufferPointer, _ kinds: inout [TextKind]) {
        Self.infer(block, window, nulls, usual, &kinds)
    }

    private static func infer(
        _ block: CSVBlock, _ window: UnsafeRawBufferPointer, _ nulls: CSVNulls,
        _ usual: UsualForm, _ kinds: inout [TextKind]
    ) {
        var plain: [UInt8] = []
        for row in block.rowEnds.indices {
            for (column, place) in block.row(row).enumerated() where column < kinds.count {
                if kinds[column] == .text { continue }
                let value = block.values[place]
                let bytes = value.bytes(in: window).trimmed
                if bytes.isEmpty || !value.isQuoted && nulls.contains(bytes, isText: false) {
                    continue
                }
                if usual.rewrite(bytes, &plain) {
                    plain.withUnsafeBytes { kinds[column].join(TextKind($0)) }
                } else {
                    kinds[column].join(TextKind(bytes))
                }
            }
        }
    }

    /// A comma if semicolons separate values, numbers have commas, and none has a point.
    private static func decimalPoint(
        _ sample: CSVBlock?, _ window: UnsafeRawBufferPointer, _ scanner: CSVScanner
    ) -> Character {
        guard let sample, scanner.separator == UInt8(ascii: ";") else { return "." }
        var isComma = false
        var plain: [UInt8] = []
        for value in sample.values {
            let bytes = value.bytes(in: window).trimmed
            if TextKind(bytes) == .float { return "." }
            guard let comma = bytes.firstIndex(of: UInt8(ascii: ",")) else { continue }
            // Three digits behind it may also be the last ones of thousands.
            let isNumber =
                UsualForm(decimalPoint: UInt8(ascii: ","), dateOrder: nil).rewrite(bytes, &plain)
                && plain.withUnsafeBytes { TextKind($0) == .float }
            isComma = isComma || isNumber && bytes.count - comma != 4
        }
        return isComma ? "," : "."
    }

    // MARK: Values

    /// Appends a block's rows to the columns.
    func read(
        _ block: CSVBlock, _ window: UnsafeRawBufferPointer, _ input: TextInput
    ) throws(ArrowError) {
        for row in block.rowEnds.indices where block.row(row).count != names.count {
            try checkCount(block.row(row), block, window, input)
        }
        for (column, position) in zip(columns.indices, positions) {
            let target = columns[column]
            for row in block.rowEnds.indices {
                let value = block.values[block.row(row).lowerBound + position]
                guard append(value, to: target, window) else {
                    throw misfit(value, column, window, input)
                }
            }
        }
    }

    private func append(
        _ value: CSVBlock.Value, to column: TextColumn, _ window: UnsafeRawBufferPointer
    ) -> Bool {
        let bytes = value.bytes(in: window)
        let isText = column.isText
        // In quotes an empty text is one; most other columns have no such value.
        let isNull =
            value.isQuoted
            ? bytes.isEmpty && !column.holdsEmpty
            : nulls.contains(isText ? bytes : bytes.trimmed, isText: isText)
        if isNull {
            column.builder.appendNull()
            return true
        }
        if value.hasQuotes {
            return scanner.unescaped(bytes).withUnsafeBytes {
                column.append($0)
            }
        }
        if !isText, usual.rewrite(bytes.trimmed, &scratch) {
            return scratch.withUnsafeBytes { column.append($0) }
        }
        return column.append(bytes)
    }

    /// Throws unless a row's values that go beyond the header are all empty.
    private func checkCount(
        _ places: Range<Int>, _ block: CSVBlock, _ window: UnsafeRawBufferPointer,
        _ input: TextInput
    ) throws(ArrowError) {
        let isFilledUp =
            places.count > names.count
            && block.values[places.dropFirst(names.count)].allSatisfy { $0.count == 0 }
        if isFilledUp { return }
        let line = input.line(block.values[places.lowerBound].start, window)
        throw ArrowError(
            .malformed,
            "line \(line) has \(places.count) values, but the \(format.hasHeader ? "header" : "first row") "
                + "has \(names.count); if other lines precede the table, skip them with "
                + "skippedLineCount")
    }

    private func misfit(
        _ value: CSVBlock.Value, _ column: Int, _ window: UnsafeRawBufferPointer, _ input: TextInput
    ) -> ArrowError {
        let field = schema.fields[column]
        let place = "line \(input.line(value.start, window)), column \"\(field.name)\""
        if columns[column].isText {
            return ArrowError(.malformed, "\(place): the text is not in UTF-8; save it as UTF-8")
        }
        let text = scanner.text(of: value, in: window)
        let shown = JSONText.quoted(text.count > 60 ? text.prefix(60) + "…" : text)
        let isUndecided = format.dateOrder == nil && field.type.isMoment && text.contains("/")
        let remedy =
            isUndecided
            ? "; set dateOrder to specify whether the day or the month comes first"
            : isInferred[column]
                ? ", the type inferred from earlier rows; specify the column's type, as in types: "
                    + "[\"\(field.name)\": .utf8]" : ""
        return ArrowError(
            .malformed, "\(place): \(shown) is not a valid \(field.type)\(remedy)",
            cause: isInferred[column] ? TextInferenceFailed() : nil)
    }

    /// The rows that have been read since the last call.
    func takeBatch() throws(ArrowError) -> ArrowRecordBatch {
        var arrays: [ArrowArray] = []
        for (field, column) in zip(schema.fields, columns) {
            do throws(ArrowError) {
                arrays.append(try column.builder.makeArray())
            } catch {
                throw ArrowError(error.code, "column \"\(field.name)\": \(error.message)")
            }
        }
        return try ArrowRecordBatch(schema: schema, columns: arrays)
    }
}

/// Numbers and dates that are written in another form than the usual one.
private struct UsualForm {
    let decimalPoint: UInt8
    let dateOrder: ArrowCSVFormat.DateOrder?

    /// Writes the usual form in place of `plain`; returns false if a value has that already.
    func rewrite(_ bytes: UnsafeRawBufferPointer, _ plain: inout [UInt8]) -> Bool {
        let point = UInt8(ascii: ".")
        if CSVDates.rewrite(bytes, dateOrder, &plain) { return true }
        guard decimalPoint != point, bytes.contains(where: { $0 == decimalPoint || $0 == point })
        else { return false }
        plain.removeAll(keepingCapacity: true)
        // A point that is none makes it no number.
        for byte in bytes {
            plain.append(byte == decimalPoint ? point : byte == point ? 0x5F : byte)
        }
        return true
    }
}

extension ArrowType {
    /// Whether values are dates or points in time.
    fileprivate var isMoment: Bool {
        switch self {
        case .date32, .date64, .timestamp: true
        default: false
        }
    }
}

/// Says that a type was inferred from the first values, and that a later one is of another.
struct TextInferenceFailed: Error {}
