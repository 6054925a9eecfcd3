package import MarbleArrow
internal import MarbleQuery

/// One of PostgreSQL's built-in types, as `pg_type` lists it.
package struct PostgresType: Sendable, Equatable {
    package let oid: UInt32
    package let name: String
    /// As `format_type` prints it without a modifier.
    package let sqlName: String
    /// In bytes, or -1 if it varies.
    package let size: Int16
    package let category: Character
    /// 0 unless this is an array.
    package private(set) var elementOID: UInt32 = 0
    /// 0 if this is an array.
    package let arrayOID: UInt32
    package private(set) var modifier: Int32 = -1
    /// A column for the type's values. No column holds all those of `numeric`.
    package let field: ArrowField
}

extension PostgresType {
    /// The metadata of a column whose digits depend on the values of parameters.
    package static let unconstrainedKey: String = "marble.unconstrained"

    /// The metadata with the OID of a column that has another of PostgreSQL's types for its values than the usual one.
    static let variantKey: String = "marble.postgres_type"

    package static let vector = Self(22, 1006, "int2vector", nil, -1, "U", .utf8)
    package static let bool = Self(16, 1000, "bool", "boolean", 1, "B", .bool)
    package static let bytea = Self(17, 1001, "bytea", nil, -1, "U", .binary)
    package static let int8 = Self(20, 1016, "int8", "bigint", 8, "N", .int64)
    package static let int2 = Self(21, 1005, "int2", "smallint", 2, "N", .int16)
    package static let int4 = Self(23, 1007, "int4", "integer", 4, "N", .int32)
    package static let text = Self(25, 1009, "text", nil, -1, "S", .utf8)
    package static let objectID = Self(26, 1028, "oid", nil, 4, "N", .uint32)
    package static let json = Self(114, 199, "json", nil, -1, "U", .utf8, .json)
    package static let jsonb = Self(3802, 3807, "jsonb", nil, -1, "U", .utf8, .json)
    package static let float4 = Self(700, 1021, "float4", "real", 4, "N", .float32)
    package static let float8 = Self(701, 1022, "float8", "double precision", 8, "N", .float64)
    package static let date = Self(1082, 1182, "date", nil, 4, "D", .date32)
    package static let time = Self(
        1083, 1183, "time", "time without time zone", 8, "D", .time64(.microsecond))
    package static let timestamp = Self(
        1114, 1115, "timestamp", "timestamp without time zone", 8, "D",
        .timestamp(.microsecond, timezone: nil))
    static let timestamptz = Self(
        1184, 1185, "timestamptz", "timestamp with time zone", 8, "D",
        .timestamp(.microsecond, timezone: "UTC"))
    package static let interval = Self(
        1186, 1187, "interval", nil, 16, "T", .interval(.monthDayNano))
    static let timetz = Self(
        1266, 1270, "timetz", "time with time zone", 12, "D", .utf8, .timeWithZone)
    package static let varbit = Self(1562, 1563, "varbit", "bit varying", -1, "V", .binary, .bit)
    package static let numeric = Self(
        1700, 1231, "numeric", nil, -1, "N", .decimal128(precision: 18, scale: 3))
    static let uuid = Self(2950, 2951, "uuid", nil, 16, "U", .utf8, .uuid)

    /// Those without a name of their own here occur only as parameters.
    private static let scalars: [Self] = [
        bool, bytea, int8, int2, int4, text, json, float4, float8, date, time, timestamp,
        timestamptz, interval, timetz, varbit, numeric, uuid,
        vector,
        Self(19, 1003, "name", nil, 64, "S", .utf8),
        objectID,
        Self(1042, 1014, "bpchar", "character", -1, "S", .utf8),
        Self(1043, 1015, "varchar", "character varying", -1, "S", .utf8),
        Self(1560, 1561, "bit", nil, -1, "V", .binary, .bit),
        jsonb,
        Self(18, 1002, "char", "\"char\"", 1, "Z", .utf8),
    ]

    package static let all: [Self] = scalars + scalars.map(\.array)
    private static let byOID: [UInt32: Self] = Dictionary(
        uniqueKeysWithValues: all.map { ($0.oid, $0) })
    private static let aliases: [String: Self] = [
        "int": int4, "float": float8, "decimal": numeric, "dec": numeric, "char": text,
        // `CatalogRewriter` spells `oid` like this.
        "uinteger": objectID,
    ]

    private init(
        _ oid: UInt32, _ arrayOID: UInt32, _ name: String, _ sqlName: String?, _ size: Int16,
        _ category: Character, _ type: ArrowType, _ declared: DeclaredType? = nil
    ) {
        var field = ArrowField("item", type)
        field.metadata[DeclaredType.metadataKey] = declared?.name
        self.init(
            oid: oid, name: name, sqlName: sqlName ?? name, size: size, category: category,
            arrayOID: arrayOID, field: field)
    }

    package init?(oid: UInt32) {
        guard let known = Self.byOID[oid] else { return nil }
        self = known
    }

    /// The type that PostgreSQL means by a name in lowercase.
    package init?(named name: String) {
        guard
            let known = Self.aliases[name]
                ?? Self.scalars.first(where: { $0.name == name || $0.sqlName == name })
        else { return nil }
        self = known
    }

    /// The type as which clients receive a column.
    package init(_ field: ArrowField) {
        if let variant = field.metadata[Self.variantKey].flatMap({ UInt32($0) }).flatMap(
            Self.init(oid:)),
            variant.elementOID == 0, variant.field.type == field.type
        {
            self = variant
            return
        }
        switch ValueKind(field) {
        case .bool: self = .bool
        case .integer(let width): self = width == 2 ? .int2 : width == 4 ? .int4 : .int8
        case .float4: self = .float4
        case .float8: self = .float8
        case .unsigned, .hugeint, .bignum: self = .numeric
        case .decimal(let precision, let scale):
            self = .numeric
            if (0...precision).contains(scale), field.metadata[Self.unconstrainedKey] == nil {
                modifier = Int32(precision << 16 | scale) + 4
            }
        case .text: self = .text
        case .json, .document: self = .json
        case .uuid: self = .uuid
        case .bytes: self = .bytea
        case .bits: self = .varbit
        case .date: self = .date
        case .time: self = .time
        case .zonedTime: self = .timetz
        case .timestamp(_, let isZoned): self = isZoned ? .timestamptz : .timestamp
        case .interval, .duration: self = .interval
        case .array: self = Self(field.leaf).array
        }
    }

    /// A column that clients receive as exactly this type.
    package func column(named name: String) -> ArrowField {
        guard let element = Self(oid: elementOID) else {
            var column = ArrowField(name, field.type, metadata: field.metadata)
            column.metadata[Self.variantKey] = "\(oid)"
            return column
        }
        return ArrowField(name, .list(element.column(named: "item")))
    }

    package var array: Self {
        precondition(elementOID == 0, "an array has no array type")
        return Self(
            oid: arrayOID, name: "_" + name, sqlName: sqlName + "[]", size: -1, category: "A",
            elementOID: oid, arrayOID: 0, modifier: modifier, field: ArrowField("", .list(field)))
    }
}
