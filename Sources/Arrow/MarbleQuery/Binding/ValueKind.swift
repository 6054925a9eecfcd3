import MarbleArrow

/// What the values of a column are, as far as comparing them goes. Those of one kind can be compared
/// with each other.
enum ValueKind: Sendable, Equatable {
    case bool
    /// Integers and decimals: whole numbers divided by ten to the power of `scale`.
    case number(scale: Int)
    case float
    /// Dates and timestamps: so many nanoseconds each, since 1970.
    case moment(unit: Int128)
    /// Times of day: so many nanoseconds each.
    case time(unit: Int128)
    /// Lengths of time: so many nanoseconds each.
    case duration(unit: Int128)
    case text
    case binary
    /// Lists, structs and whatever else has no order.
    case unordered

    init(_ type: ArrowType) {
        self =
            switch type {
            case .bool: .bool
            case .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64:
                .number(scale: 0)
            case .decimal32(_, let scale), .decimal64(_, let scale), .decimal128(_, let scale),
                .decimal256(_, let scale):
                .number(scale: scale)
            case .float16, .float32, .float64: .float
            case .date32: .moment(unit: TimeText.day)
            case .date64: .moment(unit: Int128(ArrowTimeUnit.millisecond.nanoseconds))
            case .timestamp(let unit, _): .moment(unit: Int128(unit.nanoseconds))
            case .time32(let unit), .time64(let unit): .time(unit: Int128(unit.nanoseconds))
            case .duration(let unit): .duration(unit: Int128(unit.nanoseconds))
            case .utf8, .largeUtf8, .utf8View: .text
            case .binary, .largeBinary, .binaryView, .fixedSizeBinary: .binary
            default: .unordered
            }
    }
}

extension ArrowType {
    /// The whole numbers that stand for the type's values, in their order: the values as they lie in
    /// memory, or `FloatOrder`'s numbers. Nil for types whose values are bytes or have no order.
    var numbers: NumberRange? {
        func all<Number: FixedWidthInteger>(_ type: Number.Type) -> NumberRange {
            NumberRange(
                lower: ArrowInt256(Int128(Number.min)), upper: ArrowInt256(Int128(Number.max)))
        }
        // The last number is that of not-a-number.
        func floats(infinity: some FixedWidthInteger) -> NumberRange {
            NumberRange(
                lower: ArrowInt256(-Int128(infinity)), upper: ArrowInt256(Int128(infinity) + 1))
        }
        switch self {
        case .bool: return NumberRange(lower: ArrowInt256(0), upper: ArrowInt256(1))
        case .int8: return all(Int8.self)
        case .int16: return all(Int16.self)
        case .int32, .date32, .time32, .decimal32: return all(Int32.self)
        case .int64, .date64, .time64, .timestamp, .duration, .decimal64: return all(Int64.self)
        case .uint8: return all(UInt8.self)
        case .uint16: return all(UInt16.self)
        case .uint32: return all(UInt32.self)
        case .uint64: return all(UInt64.self)
        case .decimal128: return all(Int128.self)
        case .decimal256:
            return NumberRange(
                lower: ArrowInt256(high: .min, low: 0), upper: ArrowInt256(high: .max, low: .max))
        case .float16: return floats(infinity: FloatOrder.halfInfinity)
        case .float32: return floats(infinity: FloatOrder.floatInfinity)
        case .float64: return floats(infinity: FloatOrder.doubleInfinity)
        default: return nil
        }
    }
}
