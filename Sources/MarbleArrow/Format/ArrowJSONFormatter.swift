/// Formats rows as JSON Lines: one object per line, with the column names as keys.
///
/// Numbers are written as JSON numbers, except that infinity and NaN become null. Decimals, dates,
/// times, durations and intervals are human-readable strings. Binary values are hexadecimal
/// strings, and maps are arrays of objects with `key` and `value`.
public struct ArrowJSONFormatter: Sendable {
    private let keys: [String]

    /// Creates a formatter for a schema.
    public init(schema: ArrowSchema) {
        keys = schema.fields.map { JSONText.quoted($0.name) + ":" }
    }

    /// Returns one newline-terminated line for each row of a batch.
    public func lines(of batch: ArrowRecordBatch) -> String {
        var text = ""
        for row in 0..<batch.rowCount {
            for (index, column) in batch.columns.enumerated() {
                text += index == 0 ? "{" : ","
                text += keys[index]
                Self.append(column.value(at: row), column.type, to: &text)
            }
            text += batch.columns.isEmpty ? "{}\n" : "}\n"
        }
        return text
    }

    /// A value in JSON.
    static func text(_ value: ArrowValue, _ type: ArrowType) -> String {
        var text = ""
        append(value, type, to: &text)
        return text
    }

    private static func append(_ value: ArrowValue, _ type: ArrowType, to text: inout String) {
        switch value {
        case .null: text += "null"
        case .double(let value): text += value.isFinite ? "\(value)" : "null"
        case .uint, .bool: text += ArrowValueText.text(value, type)
        case .int where type.isPlainInteger: text += ArrowValueText.text(value, type)
        case .int, .decimal, .interval, .text, .bytes:
            text += JSONText.quoted(ArrowValueText.text(value, type))
        case .list(let items):
            let item = type.items
            text += "["
            for (index, value) in items.enumerated() {
                if index > 0 { text += "," }
                append(value, item, to: &text)
            }
            text += "]"
        case .structure(let values):
            text += "{"
            for (index, (field, value)) in zip(type.structFields, values).enumerated() {
                text += (index > 0 ? "," : "") + JSONText.quoted(field.name) + ":"
                append(value, field.type, to: &text)
            }
            text += "}"
        case .map(let entries):
            let types = type.entryTypes
            text += "["
            for (index, entry) in entries.enumerated() {
                text += (index > 0 ? "," : "") + "{\"key\":"
                append(entry.key, types.key, to: &text)
                text += ",\"value\":"
                append(entry.value, types.value, to: &text)
                text += "}"
            }
            text += "]"
        case .union(let typeID, let value): append(value, type.member(typeID), to: &text)
        }
    }
}

extension ArrowType {
    fileprivate var isPlainInteger: Bool {
        switch self {
        case .int8, .int16, .int32, .int64: true
        case .dictionary(_, let value, _): value.isPlainInteger
        case .runEndEncoded(_, let values): values.type.isPlainInteger
        default: false
        }
    }
}
