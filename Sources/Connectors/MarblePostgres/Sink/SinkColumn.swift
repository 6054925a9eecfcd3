internal import MarbleArrow
internal import MarbleConnector
internal import MarblePostgresValues
internal import MarbleQuery

/// A source column, and the type of PostgreSQL that receives its values exactly or rejects them.
struct SinkColumn {
    let name: String
    let encoder: ColumnEncoder
    /// The type in the destination, in SQL.
    let typeName: String
    /// That type without domains.
    let baseName: String
    let baseOID: UInt32
    /// A cast that gives a value the scale with which it is stored, or nothing.
    let scaling: String
    let isDomain: Bool
    let isArray: Bool
    /// A `COLLATE` clause, or nothing.
    let collation: String
    /// The number of characters that a `varchar(n)` accepts.
    let lengthMax: Int?
    /// What an array of `varchar` or of an enum must declare instead of `text`.
    let declaredElementOID: UInt32?
    private let elementOID: UInt32

    private static let varcharOID: UInt32 = 1043

    /// - Parameter existing: nil if the sink chooses the type.
    init(_ field: ArrowField, into existing: ExistingTable.Column?) throws {
        func refusal(_ cause: String) -> ConnectorError {
            ConnectorError("column \(field.name.identifier) \(cause)")
        }
        guard field.name.fitsIdentifier else {
            throw refusal(
                "has a name that PostgreSQL can't store (limit 63 bytes); rename it, or deliver a view that does"
            )
        }
        let (own, style) = (PostgresType(field), TextStyle())
        let isVarchar = [existing?.type, existing?.element].contains(Self.varcharOID)
        isArray = existing.map { $0.element != 0 } ?? (own.elementOID != 0)
        // The binary format of those types is that of `text`.
        let isLikeText = isVarchar || existing?.isEnum == true
        let wanted =
            isLikeText
            ? PostgresType(oid: isArray ? PostgresType.text.arrayOID : PostgresType.text.oid)
            : existing.map { PostgresType(oid: $0.type) } ?? own
        let modifier = existing?.modifier ?? -1
        lengthMax = isVarchar && modifier >= 4 ? Int(modifier) - 4 : nil
        declaredElementOID = isLikeText && isArray ? existing?.element : nil
        (baseName, baseOID) = (existing?.baseName ?? own.sqlName, existing?.type ?? own.oid)
        isDomain = existing?.isDomain ?? false
        scaling =
            existing.flatMap { isLikeText || modifier < 0 ? nil : "::\($0.modifiedName)" } ?? ""
        collation = existing?.collation.map { " COLLATE \($0)" } ?? ""
        (name, typeName) = (
            field.name, existing?.typeName ?? Self.typeName(of: field)
        )
        let isText = wanted?.oid == PostgresType.text.oid
        guard isText || !Self.hasNanoseconds(field) else {
            throw refusal(
                "has nanoseconds, which PostgreSQL's \(own.sqlName) lacks; deliver a view that casts it, or create the table with a text column for it"
            )
        }
        guard let wanted, isText || Self.holds(wanted, modifier: isLikeText ? -1 : modifier, field)
        else {
            throw refusal(
                "has the type \(typeName) in PostgreSQL, which can't hold all its values exactly; change it to \(Self.typeName(of: field))"
            )
        }
        elementOID = wanted.elementOID == 0 ? wanted.oid : wanted.elementOID
        // The binary format of a string is its text.
        encoder =
            if isText {
                try ColumnEncoder(field, format: .text, style: style)
            } else if wanted.oid != own.oid, wanted.size > 0 {
                try ColumnEncoder(
                    ArrowField(name, wanted.field.type), format: .binary, style: style)
            } else { try ColumnEncoder(field, as: wanted, format: .binary, style: style) }
    }

    /// The type with which the sink creates a column.
    static func typeName(of field: ArrowField) -> String {
        let type = PostgresType(field)
        guard let (precision, scale) = digits(modifier: type.modifier) else { return type.sqlName }
        return "numeric(\(precision),\(scale))" + (type.elementOID == 0 ? "" : "[]")
    }

    /// `json` has no equality.
    var isComparable: Bool { elementOID != PostgresType.json.oid }

    /// A value of this column in a form that a B-tree accepts.
    func comparable(_ value: String) -> String { isComparable ? value : text(value) }

    /// A value of this column in a form that has a hash function.
    func hashable(_ value: String) -> String {
        elementOID == PostgresType.varbit.oid ? text(value) : comparable(value)
    }

    private func text(_ value: String) -> String {
        "(\(value)::text\(encoder.type.elementOID == 0 ? "" : "[]"))"
    }

    /// Within JSON, a time is a string with all its digits.
    private static func hasNanoseconds(_ field: ArrowField) -> Bool {
        switch ValueKind(field) {
        case .time(.nanosecond), .timestamp(.nanosecond, _), .duration(.nanosecond): true
        case .array: hasNanoseconds(field.leaf)
        default: false
        }
    }

    private static func holds(_ type: PostgresType, modifier: Int32, _ field: ArrowField) -> Bool {
        let (own, kind) = (PostgresType(field), ValueKind(field))
        guard type.oid != own.oid || modifier >= 0 && modifier != own.modifier else { return true }
        func hasDigits(_ whole: Int, _ places: Int = 0) -> Bool {
            type == .numeric
                && digits(modifier: modifier).map { $0 - $1 >= whole && $1 >= places } != false
        }
        return switch kind {
        case .integer(let width):
            [.int4, .int8].contains(type) && type.size > width || hasDigits(min(width * 5 / 2, 19))
        case .unsigned: hasDigits(20)
        case .hugeint: hasDigits(39)
        case .decimal(let precision, let scale): hasDigits(precision - scale, scale)
        case .float4: type == .float8
        case .json, .document: type == .jsonb
        case .time(let unit), .timestamp(let unit, _):
            type == own && modifier >= unit.fractionDigits
        default: false
        }
    }

    /// The scale of a `numeric` has 11 bits with a sign.
    private static func digits(modifier: Int32) -> (precision: Int, scale: Int)? {
        guard modifier >= 4 else { return nil }
        let bits = Int(modifier - 4)
        return (bits >> 16, ((bits & 0x7FF) ^ 1024) - 1024)
    }
}
