import MarbleArrow

/// A value of fixed width as it lies in a column, with the whole number that stands for it (see
/// `ArrowType.numbers`).
protocol StoredValue {
    associatedtype Number: FixedWidthInteger & BitwiseCopyable

    /// The number of a row's value, counted from the first byte on.
    static func number(_ values: UnsafeRawPointer, _ row: Int) -> Number
}

extension StoredValue {
    /// The bits of a row's number; nil if it has more than 64.
    @inline(__always)
    static func bits(_ values: UnsafeRawPointer, _ row: Int) -> UInt64? {
        let number = number(values, row)
        if Number.bitWidth > 64 {
            let short = Int64(truncatingIfNeeded: number)
            guard Number(truncatingIfNeeded: short) == number else { return nil }
        }
        return UInt64(truncatingIfNeeded: number)
    }
}

extension StoredValue where Self: FixedWidthInteger & BitwiseCopyable {
    @inline(__always)
    static func number(_ values: UnsafeRawPointer, _ row: Int) -> Self {
        load(values, row)
    }

    @inline(__always)
    static func load(_ values: UnsafeRawPointer, _ row: Int) -> Self {
        Self(
            littleEndian: values.loadUnaligned(
                fromByteOffset: row &* MemoryLayout<Self>.size, as: Self.self))
    }
}

extension Int8: StoredValue {}
extension Int16: StoredValue {}
extension Int32: StoredValue {}
extension Int64: StoredValue {}
extension Int128: StoredValue {}
extension UInt8: StoredValue {}
extension UInt16: StoredValue {}
extension UInt32: StoredValue {}
extension UInt64: StoredValue {}

/// Half precision, which isn't a type on every platform.
enum StoredHalf: StoredValue {
    @inline(__always)
    static func number(_ values: UnsafeRawPointer, _ row: Int) -> Int16 {
        FloatOrder.number(bits: Int16.load(values, row), infinity: FloatOrder.halfInfinity)
    }
}

extension Float: StoredValue {
    @inline(__always)
    static func number(_ values: UnsafeRawPointer, _ row: Int) -> Int32 {
        FloatOrder.number(bits: Int32.load(values, row), infinity: FloatOrder.floatInfinity)
    }
}

extension Double: StoredValue {
    @inline(__always)
    static func number(_ values: UnsafeRawPointer, _ row: Int) -> Int64 {
        FloatOrder.number(bits: Int64.load(values, row), infinity: FloatOrder.doubleInfinity)
    }
}

/// What is done with a column's values once their type is known: so the compiler makes a loop for
/// each type.
protocol StoredValueVisitor {
    /// What the visitor changes.
    associatedtype State

    func visit<Value: StoredValue>(_ type: Value.Type, _ state: inout State)
}

extension ArrowType {
    /// Calls a visitor with the type that the values are stored as, but not for values that aren't of
    /// fixed width, have more than 128 bits, or have no order.
    @inline(__always)
    func visit<Visitor: StoredValueVisitor>(_ visitor: Visitor, _ state: inout Visitor.State) {
        switch self {
        case .int8: visitor.visit(Int8.self, &state)
        case .int16: visitor.visit(Int16.self, &state)
        case .int32, .date32, .time32, .decimal32: visitor.visit(Int32.self, &state)
        case .int64, .date64, .time64, .timestamp, .duration, .decimal64:
            visitor.visit(Int64.self, &state)
        case .decimal128: visitor.visit(Int128.self, &state)
        case .uint8: visitor.visit(UInt8.self, &state)
        case .uint16: visitor.visit(UInt16.self, &state)
        case .uint32: visitor.visit(UInt32.self, &state)
        case .uint64: visitor.visit(UInt64.self, &state)
        case .float16: visitor.visit(StoredHalf.self, &state)
        case .float32: visitor.visit(Float.self, &state)
        case .float64: visitor.visit(Double.self, &state)
        default: break
        }
    }
}
