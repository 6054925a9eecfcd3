import MarbleArrow

/// Reads numbers of any type one by one: for comparisons of two types, of which there are too many to
/// have a loop each.
struct NumberReader {
    private enum Storage {
        case int8, int16, int32, int64, int128, int256
        case uint8, uint16, uint32, uint64
        case float16, float32, float64
    }

    private let values: UnsafeRawPointer
    private let storage: Storage
    let isFloat: Bool
    /// How many bytes a value has.
    let width: Int
    /// How many digits a decimal has behind the point; zero for other values.
    let scale: Int

    init(_ values: UnsafeRawPointer, _ type: ArrowType) {
        self.values = values
        isFloat = ValueKind(type) == .float
        width = type.byteWidth ?? 0
        scale = if case .number(let scale) = ValueKind(type) { scale } else { 0 }
        storage =
            switch type {
            case .int8: .int8
            case .int16: .int16
            case .int32, .date32, .time32, .decimal32: .int32
            case .decimal128: .int128
            case .decimal256: .int256
            case .uint8: .uint8
            case .uint16: .uint16
            case .uint32: .uint32
            case .uint64: .uint64
            case .float16: .float16
            case .float32: .float32
            case .float64: .float64
            default: .int64
            }
    }

    /// A whole number of up to 128 bits: of a decimal the unscaled one. Zero for other values.
    @inline(__always)
    func number(_ row: Int) -> Int128 {
        switch storage {
        case .int8: Int128(Int8.load(values, row))
        case .int16: Int128(Int16.load(values, row))
        case .int32: Int128(Int32.load(values, row))
        case .int64: Int128(Int64.load(values, row))
        case .int128: Int128.load(values, row)
        case .uint8: Int128(UInt8.load(values, row))
        case .uint16: Int128(UInt16.load(values, row))
        case .uint32: Int128(UInt32.load(values, row))
        case .uint64: Int128(UInt64.load(values, row))
        case .int256, .float16, .float32, .float64: 0
        }
    }

    /// A whole number of any width.
    func wideNumber(_ row: Int) -> ArrowInt256 {
        guard case .int256 = storage else { return ArrowInt256(number(row)) }
        return ArrowInt256(
            high: Int128.load(values, 2 &* row &+ 1),
            low: UInt128(bitPattern: Int128.load(values, 2 &* row)))
    }

    /// A float of any width; zero for other values.
    func float(_ row: Int) -> Double {
        switch storage {
        case .float16: Double(halfPrecisionBits: UInt16.load(values, row))
        case .float32: Double(Float(bitPattern: UInt32.load(values, row)))
        case .float64: Double(bitPattern: UInt64.load(values, row))
        default: 0
        }
    }
}
