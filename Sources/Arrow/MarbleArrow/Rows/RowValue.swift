/// How single Swift values and Arrow's become each other.
enum RowValue {
    /// A value as a column of the type can hold it, or nil if it can't.
    static func fitting(_ value: ArrowValue, _ type: ArrowType) -> ArrowValue? {
        switch (value, type) {
        case (_, .dictionary(_, let type, _)): return fitting(value, type)
        case (_, .runEndEncoded(_, let values)): return fitting(value, values.type)
        case (.bool, .bool), (.text, .utf8), (.text, .largeUtf8), (.text, .utf8View),
            (.bytes, .binary), (.bytes, .largeBinary), (.bytes, .binaryView),
            (.double, .float64):
            return value
        case (.double(let number), .float32): return .double(Double(Float(number)))
        case (.double, .float16): return value
        case (.bytes(let bytes), .fixedSizeBinary(let byteWidth)):
            return bytes.count == byteWidth ? value : nil
        case (.decimal, .decimal32), (.decimal, .decimal64), (.decimal, .decimal128),
            (.decimal, .decimal256):
            return value
        case (.int(let number), _): return integer(number, type)
        case (.uint(let number), _): return integer(number, type)
        default: return nil
        }
    }

    private static func integer<Number: FixedWidthInteger>(
        _ number: Number, _ type: ArrowType
    ) -> ArrowValue? {
        switch type {
        case .int8: return Int8(exactly: number).map { .int(Int64($0)) }
        case .int16: return Int16(exactly: number).map { .int(Int64($0)) }
        case .int32, .date32, .time32, .interval(.yearMonth):
            return Int32(exactly: number).map { .int(Int64($0)) }
        case .int64, .date64, .time64, .timestamp, .duration:
            return Int64(exactly: number).map { .int($0) }
        case .uint8: return UInt8(exactly: number).map { .uint(UInt64($0)) }
        case .uint16: return UInt16(exactly: number).map { .uint(UInt64($0)) }
        case .uint32: return UInt32(exactly: number).map { .uint(UInt64($0)) }
        case .uint64: return UInt64(exactly: number).map { .uint($0) }
        case .float16:
            guard let double = Double(exactly: number),
                Double(halfPrecisionBits: double.halfPrecisionBits) == double
            else { return nil }
            return .double(double)
        case .float32: return Float(exactly: number).map { .double(Double($0)) }
        case .float64: return Double(exactly: number).map { .double($0) }
        default: return nil
        }
    }

    /// What `Codable` would take apart, but what is one value in Arrow; nil for anything else.
    static func whole(_ value: Any, _ type: ArrowType) throws -> ArrowValue? {
        try (value as? any RowWholeValue)?.value(for: type.ofValues)
    }

    /// The reverse of `whole`; nil if `wanted` is another type.
    static func whole<Wanted>(
        _ wanted: Wanted.Type, of value: ArrowValue, _ type: ArrowType
    ) throws -> Wanted? {
        guard value != .null, let whole = wanted as? any RowWholeValue.Type else { return nil }
        return try whole.init(value, of: type.ofValues) as? Wanted
    }

    /// The type of a column for what is one value in Arrow; nil for anything else.
    static func inferred(_ type: Any.Type) -> (ArrowType, value: Any)? {
        (type as? any RowWholeValue.Type).map { ($0.columnType, $0.sample) }
    }
}

extension ArrowType {
    /// The type of the values that a column stands for.
    fileprivate var ofValues: ArrowType {
        switch self {
        case .dictionary(_, let value, _): value.ofValues
        case .runEndEncoded(_, let values): values.type.ofValues
        default: self
        }
    }
}
