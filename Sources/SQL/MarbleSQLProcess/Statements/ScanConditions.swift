package import MarbleArrow
internal import MarbleJSON
internal import MarbleQuery
package import MarbleSQLSyntax

/// A value that a statement compares a column with.
package enum SQLConstant: Codable, Sendable, Equatable {
    case number(String)
    /// A double without a fraction, as drivers send it for a narrow integer column.
    case wholeDouble(Int64)
    case text(String)
    case date(String)
    case timestamp(String)
    case bool(Bool)

    /// The value in the syntax of a ticket's `where`.
    var text: String {
        switch self {
        case .number(let digits): digits
        case .wholeDouble(let value): String(value)
        case .text(let text): text.sqlText
        case .date(let text): "date \(text.sqlText)"
        case .timestamp(let text): "timestamp \(text.sqlText)"
        case .bool(let value): value ? "true" : "false"
        }
    }
}

extension SQLConstant {
    /// The first value of a column; nil if conditions can't have it.
    package init?(_ column: ArrowArray) {
        let parameter = SQLParameter(column.value(at: 0), ArrowField("", column.type))
        switch (parameter.value, parameter.field.type) {
        case (.text(let text), _): self = .text(text)
        case (.bool(let value), _): self = .bool(value)
        case (.double(let value), .float64) where abs(value) < 0x1p53 && value == value.rounded():
            self = .wholeDouble(Int64(value))
        default:
            guard let integer = parameter.integer else { return nil }
            self = .number(String(integer))
        }
    }

    private static let numberTypes: Set = [
        "TINYINT", "SMALLINT", "INTEGER", "BIGINT", "UTINYINT", "USMALLINT", "UINTEGER", "UBIGINT",
    ]

    /// The value of a node of a syntax tree; nil for other nodes, and for numbers with a point, which DuckDB may compare by
    /// other rules than a scan.
    init?(literal node: JSONValue) {
        guard node["type"]?.stringValue == "VALUE_CONSTANT" else { return nil }
        // DuckDB 2.0.
        if let literal = node["literal"], let text = literal["text"]?.stringValue {
            switch literal["kind"]?.stringValue {
            case "INTEGER": self = .number(text)
            case "STRING": self = .text(text)
            case "BOOLEAN": self = .bool(text.lowercased() == "true")
            default: return nil
            }
            return
        }
        guard let value = node["value"], value["is_null"] == .bool(false),
            let type = value["type"]?["id"]?.stringValue
        else { return nil }
        switch (type, value["value"]) {
        case ("VARCHAR", .string(let text)?): self = .text(text)
        case ("BOOLEAN", .bool(let flag)?): self = .bool(flag)
        case (_, .integer(let number)?) where Self.numberTypes.contains(type):
            self = .number(String(number))
        default: return nil
        }
    }
}

/// A comparison of a column with constants.
package struct ScanComparison: Codable, Sendable, Equatable {
    package typealias Kind = SQLTableQuery.Comparison.Kind

    /// As the statement writes it.
    var column: String
    var kind: Kind
    var constants: [SQLConstant]
    /// For each constant, the time in UTC that it means in the session's zone, if it is a time. Nil for a session in UTC.
    var instants: [SQLConstant?]?

    package init(column: String, kind: Kind, constants: [SQLConstant]) {
        (self.column, self.kind, self.constants) = (column, kind, constants)
    }

    /// The conjunction of those comparisons that a scan can apply; nil if there are none.
    static func condition(_ comparisons: [ScanComparison], on schema: ArrowSchema) -> String? {
        let conditions = comparisons.compactMap { comparison in
            // Of columns whose names differ only in case, DuckDB may mean another one.
            let name = comparison.column.sqlKey
            let fields = schema.fields.filter { $0.name.sqlKey == name }
            return fields.count == 1 ? comparison.text(for: fields[0]) : nil
        }
        return conditions.isEmpty ? nil : conditions.joined(separator: " and ")
    }

    /// The comparison in the syntax of a ticket's `where`; nil if it may mean another one there than to DuckDB, which casts
    /// constants to the column's type.
    package func text(for field: ArrowField) -> String? {
        guard constants.allSatisfy({ $0.isKept(by: field.type) }), fits(field.declaredType) else {
            return nil
        }
        guard let values = scanConstants(for: field.type)?.map(\.text) else { return nil }
        let name = field.name.sqlName
        return switch kind {
        case .sign(let sign): "\(name) \(sign) \(values[0])"
        case .between: "\(name) between \(values[0]) and \(values[1])"
        case .oneOf: "\(name) in (\(values.joined(separator: ", ")))"
        }
    }

    /// The constants for a scan, which reads times in UTC; nil if they aren't known.
    private func scanConstants(for type: ArrowType) -> [SQLConstant]? {
        guard let instants, case .timestamp(let unit, _?) = type else { return constants }
        // For nanoseconds, DuckDB applies the session's zone to strings, but not to all other types.
        let areStrings: Bool = constants.allSatisfy { if case .text = $0 { true } else { false } }
        guard unit != .nanosecond || areStrings else { return nil }
        let known: [SQLConstant] = instants.compactMap { $0 }.filter { $0.isKept(by: type) }
        return known.count == constants.count ? known : nil
    }

    /// Whether a scan compares the stored values of a declared type as DuckDB compares those of the type itself.
    private func fits(_ type: DeclaredType?) -> Bool {
        let isEquality: Bool = kind == .oneOf || kind == .sign("=")
        switch type {
        case nil, .hugeint: return true
        case .enumeration, .json: return isEquality
        case .uuid:
            return constants.allSatisfy { constant in
                guard case .text(let text) = constant, let uuid = UUIDText.canonical(text) else {
                    return false
                }
                return isEquality || uuid == text
            }
        default: return false
        }
    }
}

extension SQLConstant {
    /// Whether a cast to the type loses nothing.
    func isKept(by type: ArrowType) -> Bool {
        switch (self, type) {
        case (.wholeDouble, _): type.isNarrowInteger
        case (.number, .float64), (.number, .decimal128), (.bool, .bool), (.date, .date32): true
        case (.number, _): type.isWholeNumber
        case (.text(let text), .date32): Self.isPlainTime(text, isDate: true)
        case (.text(let text), .timestamp(let unit, _)), (.date(let text), .timestamp(let unit, _)),
            (.timestamp(let text), .timestamp(let unit, _)):
            (unit == .microsecond || unit == .nanosecond) && Self.isPlainTime(text, isDate: false)
        case (.text, _): type.isText
        default: false
        }
    }

    /// Whether a text is a date, or else one with seconds and up to six decimals. A regex would be compiled for each call.
    private static func isPlainTime(_ text: String, isDate: Bool) -> Bool {
        let count = text.utf8.count
        guard count == 10 || !isDate && (count == 19 || (21...26).contains(count)) else {
            return false
        }
        let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
        return zip(text.utf8, "0000-00-00 00:00:00.000000".utf8).allSatisfy { byte, pattern in
            digits.contains(pattern) ? digits.contains(byte) : byte == pattern
        }
    }
}

/// Finds in a `WHERE` what the tables' scans can use to leave rows out: comparisons of a column with constants that
/// aren't true for null, joined by `AND`. DuckDB checks all of the condition again, so anything else is just passed over.
struct ScanConditions {
    /// The tables of the `FROM`, by the name that columns are qualified with.
    private var tables: [[UInt8]: String] = [:]
    private let parameters: [SQLConstant?]
    private var isReadable = true

    private static let comparisons = [
        "COMPARE_EQUAL": "=", "COMPARE_LESSTHAN": "<", "COMPARE_LESSTHANOREQUALTO": "<=",
        "COMPARE_GREATERTHAN": ">", "COMPARE_GREATERTHANOREQUALTO": ">=",
    ]
    private static let reversed = ["=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<="]

    init(from: JSONValue, parameters: [SQLConstant?]) {
        self.parameters = parameters
        add(from)
    }

    private mutating func add(_ node: JSONValue) {
        switch node["type"]?.stringValue {
        case "BASE_TABLE":
            guard let name = node["table_name"]?.stringValue, node["sample"] == .null,
                node["column_name_alias"] == .array([]), node["at_clause"] ?? .null == .null
            else { return isReadable = false }
            let alias = node["alias"]?.stringValue ?? ""
            // DuckDB allows two tables to have one alias.
            let other = tables.updateValue(name, forKey: (alias.isEmpty ? name : alias).sqlKey)
            if other != nil { isReadable = false }
        case "JOIN":
            // Other joins look at rows that the condition leaves out.
            guard ["INNER", "LEFT", "RIGHT", "OUTER"].contains(node["join_type"]?.stringValue),
                ["REGULAR", "CROSS"].contains(node["ref_type"]?.stringValue)
            else { return isReadable = false }
            for side in ["left", "right"] { if let table = node[side] { add(table) } }
        default: isReadable = false
        }
    }

    /// What all wanted rows meet, by the tables' names.
    func read(_ condition: JSONValue) -> [String: [ScanComparison]] {
        guard isReadable else { return [:] }
        let found = conjuncts(condition).compactMap(comparison)
        return Dictionary(grouping: found) { $0.table }.mapValues { $0.map { $0.1 } }
    }

    private func conjuncts(_ condition: JSONValue) -> [JSONValue] {
        guard condition["type"]?.stringValue == "CONJUNCTION_AND",
            let children = condition["children"]?.arrayValue
        else { return [condition] }
        return children.flatMap(conjuncts)
    }

    private func comparison(_ node: JSONValue) -> (table: String, ScanComparison)? {
        let type = node["type"]?.stringValue ?? ""
        if let sign = Self.comparisons[type] {
            return compare(node["left"], .sign(sign), [node["right"]])
                ?? compare(node["right"], .sign(Self.reversed[sign] ?? sign), [node["left"]])
        }
        if type == "COMPARE_BETWEEN" {
            return compare(node["input"], .between, [node["lower"], node["upper"]])
        }
        guard type == "COMPARE_IN", let children = node["children"]?.arrayValue else { return nil }
        return compare(children.first, .oneOf, Array(children.dropFirst()))
    }

    /// Nil unless the nodes are a column of a known table, and constants.
    private func compare(_ column: JSONValue?, _ kind: ScanComparison.Kind, _ values: [JSONValue?])
        -> (table: String, ScanComparison)?
    {
        let constants = values.compactMap { $0.flatMap(constant) }
        guard column?["type"]?.stringValue == "COLUMN_REF",
            let names = column?["column_names"]?.arrayValue?.compactMap(\.stringValue),
            let name = names.last, !values.isEmpty, constants.count == values.count
        else { return nil }
        // Which of several tables has an unqualified column, only DuckDB knows.
        let only = names.count == 1 && tables.count == 1 ? tables.values.first : nil
        let table = names.count == 2 ? tables[names[0].sqlKey] : only
        return table.map { ($0, ScanComparison(column: name, kind: kind, constants: constants)) }
    }

    private func constant(_ node: JSONValue) -> SQLConstant? {
        switch node["type"]?.stringValue {
        case "VALUE_CONSTANT":
            return SQLConstant(literal: node)
        case "VALUE_PARAMETER":
            guard let name = node["identifier"]?.stringValue, let number = Int(name),
                parameters.indices.contains(number - 1)
            else { return nil }
            return parameters[number - 1]
        case "OPERATOR_CAST":
            guard case .text(let text) = node["child"].flatMap(constant) else { return nil }
            let type =
                node["cast_type"]?["id"]?.stringValue
                ?? node["type_expr"]?["type_name"]?.stringValue
            switch type?.uppercased() {
            case "DATE": return .date(text)
            case "TIMESTAMP": return .timestamp(text)
            default: return nil
            }
        default: return nil
        }
    }
}
