package import MarbleArrow
internal import MarbleQuery

/// How the values of a column are read and written. It holds no references, so switching on it for each value is cheap.
package enum ValueKind: Equatable, Sendable {
    case bool, float4, float8
    /// With the size in bytes of PostgreSQL's smallest type that has all values.
    case integer(width: Int)
    case decimal(precision: Int, scale: Int)
    /// The integers that need `numeric`: unsigned ones of 64 bits, those of 128 bits, and those of any size.
    case unsigned, hugeint, bignum
    case text, json, uuid, bytes, bits
    case date(unitsPerDay: Int64)
    case time(ArrowTimeUnit), zonedTime
    case timestamp(ArrowTimeUnit, isZoned: Bool)
    case interval, duration(ArrowTimeUnit)
    /// A list of scalars.
    case array
    /// Any other nested value, as JSON. A list of lists is one, because PostgreSQL's arrays must be rectangular.
    case document

    package init(_ column: ArrowField) {
        let field = column.plain
        self =
            switch field.declaredType {
            case .uuid: .uuid
            case .json: .json
            case .timeWithZone: .zonedTime
            case .hugeint, .unsignedHugeint: .hugeint
            case .bignum: .bignum
            case .bit: .bits
            case .enumeration, .geometry, .tuple, nil: Self(undeclared: field)
            }
    }

    private init(undeclared field: ArrowField) {
        self =
            switch field.type {
            case .bool: .bool
            case .int8, .uint8, .int16: .integer(width: 2)
            case .uint16, .int32: .integer(width: 4)
            case .uint32, .int64: .integer(width: 8)
            case .uint64: .unsigned
            case .float16, .float32: .float4
            case .float64: .float8
            case .decimal32(let precision, let scale), .decimal64(let precision, let scale),
                .decimal128(let precision, let scale), .decimal256(let precision, let scale):
                .decimal(precision: precision, scale: scale)
            case .null, .utf8, .largeUtf8, .utf8View: .text
            case .binary, .largeBinary, .binaryView, .fixedSizeBinary: .bytes
            case .date32: .date(unitsPerDay: 1)
            case .date64: .date(unitsPerDay: 86_400_000)
            case .time32(let unit), .time64(let unit): .time(unit)
            case .timestamp(let unit, let zone): .timestamp(unit, isZoned: zone != nil)
            case .interval: .interval
            case .duration(let unit): .duration(unit)
            default: field.item.map { Self($0).isNested } == false ? .array : .document
            }
    }

    package var isNested: Bool { self == .array || self == .document }

    package var isNumeric: Bool {
        switch self {
        case .decimal, .unsigned, .hugeint, .bignum: true
        default: false
        }
    }

    package var isNumber: Bool {
        if case .integer = self { true } else { isNumeric || self == .float4 || self == .float8 }
    }
}

extension ArrowField {
    /// The field without dictionary and run-end encoding, at any depth.
    package var plain: ArrowField {
        var field = self
        switch type {
        case .dictionary(_, let values, _): field.type = values
        case .runEndEncoded(_, let values):
            (field.type, field.metadata) = (values.type, values.metadata)
        default:
            if type.isNested { field.type = type.with(children: type.children.map(\.plain)) }
            return field
        }
        return field.plain
    }

    /// Nil unless this is a list.
    package var item: ArrowField? {
        switch type {
        case .list(let item), .largeList(let item), .listView(let item), .largeListView(let item),
            .fixedSizeList(let item, _):
            item
        default: nil
        }
    }

    package var dimensionCount: Int { item.map { 1 + $0.dimensionCount } ?? 0 }

    /// The items of the innermost list, or the field itself.
    package var leaf: ArrowField { plain.item?.leaf ?? plain }
}

/// Why a value can't be read or written. Its column's codec turns that into an error for the client.
package enum ValueFlaw: Error {
    case malformed, outOfRange, invalidUTF8, nanoseconds, unknownZone, nestedKeys

    package func error(_ field: ArrowField, format: ValueFormat, shown: String) -> WireError {
        let type = PostgresType(field)
        let isTime = "DT".contains(PostgresType(field.leaf).category)
        return switch self {
        case .malformed where format == .binary:
            WireError(
                .invalidBinaryRepresentation,
                "incorrect binary data format for type \(type.sqlName)")
        case .malformed:
            WireError(
                isTime ? .invalidDatetimeFormat : .invalidTextRepresentation,
                "invalid input syntax for type \(type.sqlName): \(shown)")
        case .outOfRange:
            WireError(
                isTime ? .datetimeFieldOverflow : .numericValueOutOfRange,
                "\(shown) is out of range for type \(field.sqlTypeName ?? type.sqlName)")
        case .invalidUTF8:
            WireError(.characterNotInRepertoire, "invalid byte sequence for encoding \"UTF8\"")
        case .nanoseconds:
            WireError(
                .datetimeFieldOverflow,
                "\(shown) has nanoseconds, which PostgreSQL's binary format can't hold; cast it to \(type.sqlName) or to text"
            )
        case .unknownZone:
            WireError(
                .invalidParameterValue, "the time zone of \(shown) is unknown; specify an offset")
        case .nestedKeys:
            WireError(
                .programLimitExceeded,
                "\(shown) has maps within the keys of maps, and is too large as JSON, which quotes such keys repeatedly; select map_entries() or the map's parts instead"
            )
        }
    }
}
