internal import MarbleArrow

/// The type of a column in MarbleDB. It determines how PostgreSQL's text is read, and `varchar` keeps any text.
enum ValueType: Equatable, Sendable {
    case boolean, smallint, integer, bigint, uinteger, float, double
    case varchar, uuid, json, blob
    /// A `varchar` without the trailing spaces of `char(n)`, which PostgreSQL ignores in comparisons.
    case character
    case date, time, timestamp, timestamptz, interval
    case decimal(precision: Int, scale: Int)
    indirect case list(ValueType)

    /// By the OIDs of built-in types. `money` counts the smallest unit, because only a setting determines its scale.
    private static let builtIn: [UInt32: ValueType] = [
        16: .boolean, 17: .blob, 20: .bigint, 21: .smallint, 23: .integer, 26: .uinteger,
        114: .json, 700: .float, 701: .double, 790: .bigint,
        1042: .character, 1082: .date, 1083: .time, 1114: .timestamp, 1184: .timestamptz,
        1186: .interval,
        2950: .uuid, 3802: .json,
    ]
    static let numeric: UInt32 = 1700

    /// For a type that is neither a domain nor an array.
    init(oid: UInt32, modifier: Int32) {
        let (precision, scale): (Int, Int) = (
            (Int(modifier) - 4) >> 16, (Int(modifier) - 4) & 0xFFFF
        )
        self =
            oid == Self.numeric && (1...38).contains(precision) && scale <= precision
            ? .decimal(precision: precision, scale: scale) : Self.builtIn[oid] ?? .varchar
    }

    /// Nil if no upstream type becomes the column's.
    init?(_ field: ArrowField) {
        switch (field.type, field.metadata["marble.sql_type"]) {
        case (.utf8, "UUID"): self = .uuid
        case (.utf8, "JSON"): self = .json
        case (_, .some): return nil
        case (.utf8, _): self = .varchar
        case (.bool, _): self = .boolean
        case (.int16, _): self = .smallint
        case (.int32, _): self = .integer
        case (.int64, _): self = .bigint
        case (.uint32, _): self = .uinteger
        case (.float32, _): self = .float
        case (.float64, _): self = .double
        case (.binary, _): self = .blob
        case (.date32, _): self = .date
        case (.time64(.microsecond), _): self = .time
        case (.timestamp(.microsecond, let zone), _): self = zone == nil ? .timestamp : .timestamptz
        case (.interval(.monthDayNano), _): self = .interval
        case (.decimal128(let precision, let scale), _):
            self = .decimal(precision: precision, scale: scale)
        case (.list(let item), _):
            guard let type = ValueType(item) else { return nil }
            self = .list(type)
        default: return nil
        }
    }

    var sql: String {
        switch self {
        case .decimal(let precision, let scale): "decimal(\(precision), \(scale))"
        case .list(let item): item.sql + "[]"
        case .character: "varchar"
        default: "\(self)"
        }
    }

    /// Whether every value of another exact numeric type fits.
    func includes(_ other: ValueType) -> Bool {
        switch (self, other) {
        case (.bigint, .integer), (.bigint, .smallint), (.integer, .smallint): true
        case (.decimal(let precision, let scale), .decimal(let otherPrecision, let otherScale)):
            scale >= otherScale && precision - scale >= otherPrecision - otherScale
        case (.decimal, .smallint), (.decimal, .integer), (.decimal, .bigint):
            includes(.decimal(precision: 19, scale: 0))
        case (.list(let item), .list(let otherItem)): item.includes(otherItem)
        default: false
        }
    }

    /// Whether views are expected to follow a change from another type to this one. The cluster decides.
    func mayWiden(_ other: ValueType) -> Bool {
        switch (self, other) {
        case (.double, .smallint), (.double, .integer), (.double, .uinteger), (.double, .bigint),
            (.double, .decimal),
            (.double, .float), (.float, .smallint), (.bigint, .uinteger), (.timestamp, .date),
            (.varchar, .uuid), (.varchar, .json):
            true
        case (.list(let item), .list(let otherItem)): item.mayWiden(otherItem)
        default: sql == other.sql || includes(other)
        }
    }

    /// A decimal that includes two exact numeric types, if there is one.
    func union(_ other: ValueType) -> ValueType? {
        let scales = [self, other].map { if case .decimal(_, let scale) = $0 { scale } else { 0 } }
        return (1...38).map { ValueType.decimal(precision: $0, scale: max(scales[0], scales[1])) }
            .first { $0.includes(self) && $0.includes(other) }
    }

    /// The type in a primary key, whose values must be equal exactly if their texts are.
    var inKey: ValueType {
        switch self {
        case .float, .double, .interval, .json, .list: .varchar
        default: self
        }
    }

    /// An expression in MarbleDB for a value in a primary key or a default.
    func literal(_ bytes: ArraySlice<UInt8>) -> String {
        var text: String = String(decoding: bytes, as: UTF8.self)
        switch self {
        case .blob: return "from_hex(\(String(text.dropFirst(2)).literal))"
        case .character: while text.unicodeScalars.last == " " { text.unicodeScalars.removeLast() }
        case .bigint: text.removeAll { "$,.".contains($0) }
        case .date, .timestamp, .timestamptz:
            if text.hasSuffix(" BC") {
                text = "\(text.prefix(10)) (BC)\(text.dropFirst(10).dropLast(3))"
            }
        default: break
        }
        return "CAST(\(text.literal) AS \(sql))"
    }
}
