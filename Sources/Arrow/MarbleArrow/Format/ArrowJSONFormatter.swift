/// Formats rows as JSON Lines: one object per line, with the column names as keys.
///
/// Numbers are written as JSON numbers, except that infinity and NaN become null. Decimals, dates,
/// times, durations and intervals are human-readable strings. Binary values are hexadecimal
/// strings, and maps are arrays of objects with `key` and `value`.
public struct ArrowJSONFormatter: Sendable {
    private let keys: [String]
    private let spellsNonFiniteNumbers: Bool
    private let byteCountMax: Int

    /// Creates a formatter for a schema.
    public init(schema: ArrowSchema) { self.init(schema: schema, spellsNonFiniteNumbers: false) }

    /// - Parameters:
    ///   - spellsNonFiniteNumbers: whether infinity and NaN become the strings `Infinity`, `-Infinity` and `NaN`, as in
    ///     PostgreSQL's JSON, so that they can't be mistaken for null.
    ///   - byteCountMax: formatting stops once a text is longer. The line that exceeds this size may be incomplete.
    package init(schema: ArrowSchema, spellsNonFiniteNumbers: Bool, byteCountMax: Int = .max) {
        self.spellsNonFiniteNumbers = spellsNonFiniteNumbers
        self.byteCountMax = byteCountMax
        keys = schema.fields.map { JSONText.quoted($0.name) + ":" }
    }

    /// Returns one newline-terminated line for each row of a batch.
    public func lines(of batch: ArrowRecordBatch) -> String {
        var text = ""
        for row in 0..<batch.rowCount {
            guard text.utf8.count <= byteCountMax else { break }
            for (index, column) in batch.columns.enumerated() {
                text += index == 0 ? "{" : ","
                text += keys[index]
                append(column, at: row, to: &text)
            }
            text += batch.columns.isEmpty ? "{}\n" : "}\n"
        }
        return text
    }

    /// A value in JSON.
    static func text(of column: ArrowArray, at row: Int) -> String {
        var text = ""
        ArrowJSONFormatter(schema: ArrowSchema([])).append(column, at: row, to: &text)
        return text
    }

    /// Reads a nested value in place, because as an `ArrowValue` it would take up to forty times its size.
    private func append(_ column: ArrowArray, at row: Int, to text: inout String) {
        guard text.utf8.count <= byteCountMax else { return }
        guard column.physicalType == .nested,
            !(column.layout.hasValidity && column.isNullUnchecked(row))
        else { return append(scalar: column.value(at: row), column.type, to: &text) }
        switch column.layout {
        case .none: text += "null"
        case .structure:
            text += "{"
            for (index, (field, child)) in zip(column.type.children, column.children).enumerated() {
                text += (index > 0 ? "," : "") + JSONText.quoted(field.name) + ":"
                append(child, at: column.offset + row, to: &text)
            }
            text += "}"
        case .sparseUnion, .denseUnion:
            let (child, position) = column.unionValue(row)
            append(child, at: position, to: &text)
        case .runEndEncoded: append(column.children[1], at: column.run(of: row), to: &text)
        case .dictionary:
            guard let values = column.dictionary else { return text += "null" }
            append(values, at: column.dictionaryIndex(row), to: &text)
        default: append(itemsOf: column, at: row, to: &text)
        }
    }

    private func append(itemsOf column: ArrowArray, at row: Int, to text: inout String) {
        let items = column.children[0]
        let range = column.itemRange(row)
        text += "["
        for item in range {
            guard text.utf8.count <= byteCountMax else { break }
            if item > range.lowerBound { text += "," }
            guard case .map = column.type else {
                append(items, at: item, to: &text)
                continue
            }
            text += "{\"key\":"
            append(items.children[0], at: items.offset + item, to: &text)
            text += ",\"value\":"
            append(items.children[1], at: items.offset + item, to: &text)
            text += "}"
        }
        text += "]"
    }

    private func append(scalar value: ArrowValue, _ type: ArrowType, to text: inout String) {
        switch value {
        case .null: text += "null"
        case .double(let value) where value.isFinite: text += "\(value)"
        case .double where !spellsNonFiniteNumbers: text += "null"
        case .double(let value):
            text += JSONText.quoted(value.isNaN ? "NaN" : value < 0 ? "-Infinity" : "Infinity")
        case .uint, .bool: text += ArrowValueText.text(value, type)
        case .int where type.isPlainInteger: text += ArrowValueText.text(value, type)
        case .text(let value) where value.utf8.count > byteCountMax:
            text += JSONText.quoted(
                String(decoding: value.utf8.prefix(byteCountMax), as: UTF8.self))
        default: text += JSONText.quoted(ArrowValueText.text(value, type))
        }
    }
}

extension ArrowType {
    fileprivate var isPlainInteger: Bool {
        switch self {
        case .int8, .int16, .int32, .int64: true
        default: false
        }
    }
}
