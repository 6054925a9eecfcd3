import MarbleArrow

/// Compares the values of two columns that are stored alike.
struct StoredPairVisitor: StoredValueVisitor {
    let outcome: Bool
    let orders: ValueOrders
    let left: UnsafeRawPointer
    let right: UnsafeRawPointer

    /// Every comparison is one of two others, perhaps with its sides exchanged, or negated.
    func visit<Value: StoredValue>(_ type: Value.Type, _ rows: inout RowBits) {
        switch orders {
        case .equal, [.less, .greater]:
            rows.keep(
                SamePairPredicate<Value>(left: left, right: right),
                matching: outcome == (orders == .equal))
        case .less, [.greater, .equal]:
            rows.keep(
                AscendingPairPredicate<Value>(left: left, right: right),
                matching: outcome == (orders == .less))
        default:
            rows.keep(
                AscendingPairPredicate<Value>(left: right, right: left),
                matching: outcome == (orders == .greater))
        }
    }
}

private struct SamePairPredicate<Value: StoredValue>: RowPredicate {
    static var isCheap: Bool { true }

    let left: UnsafeRawPointer
    let right: UnsafeRawPointer

    @inline(__always)
    func matches(_ row: Int) -> Bool { Value.number(left, row) == Value.number(right, row) }
}

private struct AscendingPairPredicate<Value: StoredValue>: RowPredicate {
    static var isCheap: Bool { true }

    let left: UnsafeRawPointer
    let right: UnsafeRawPointer

    @inline(__always)
    func matches(_ row: Int) -> Bool { Value.number(left, row) < Value.number(right, row) }
}

/// Compares whole numbers of up to 128 bits, each times its side's factor.
struct NumberPairPredicate: RowPredicate {
    static var isCheap: Bool { false }

    let left: NumberReader
    let right: NumberReader
    let leftFactor: Int128
    let rightFactor: Int128
    let orders: ValueOrders

    func matches(_ row: Int) -> Bool {
        let (left, right) = (left.number(row), right.number(row))
        if leftFactor == 1 && rightFactor == 1 { return orders.includes(left, right) }
        return orders.includes(
            Self.product(left, leftFactor), Self.product(right, rightFactor))
    }

    @inline(__always)
    private static func product(_ number: Int128, _ factor: Int128) -> ArrowInt256 {
        let product = number.multipliedFullWidth(by: factor)
        return ArrowInt256(high: product.high, low: product.low)
    }
}

/// Compares whole numbers of 256 bits, one of them times a power of ten.
struct WidePairPredicate: RowPredicate {
    static var isCheap: Bool { false }

    let left: NumberReader
    let right: NumberReader
    let leftPower: Int
    let rightPower: Int
    let orders: ValueOrders

    func matches(_ row: Int) -> Bool {
        let (left, right) = (left.wideNumber(row), right.wideNumber(row))
        // What has more than 256 bits is farther from zero than the other side, which isn't multiplied.
        guard let scaledLeft = left.shifted(by: leftPower) else {
            return orders.includes(left.high < 0 ? -1 : 1)
        }
        guard let scaledRight = right.shifted(by: rightPower) else {
            return orders.includes(right.high < 0 ? 1 : -1)
        }
        return orders.includes(scaledLeft, scaledRight)
    }
}

/// Compares floats with numbers of another type.
struct FloatPairPredicate: RowPredicate {
    static var isCheap: Bool { false }

    let float: NumberReader
    let other: NumberReader
    let orders: ValueOrders

    func matches(_ row: Int) -> Bool {
        let value = float.float(row)
        if other.isFloat { return includes(value, other.float(row)) }
        // A whole number is compared as it is. Few decimals are floats, so the nearest float is taken:
        // else 0.1 would never be 0.1.
        if other.scale == 0, let order = Self.order(value, other.wideNumber(row)) {
            return orders.includes(order)
        }
        let decimal = NearestFloat(scale: other.scale, width: float.width)
        return includes(value, decimal.float(other.wideNumber(row)))
    }

    private func includes(_ left: Double, _ right: Double) -> Bool {
        orders.includes(FloatOrder.number(left), FloatOrder.number(right))
    }

    /// How a float stands to a whole number; nil if that has more than 128 bits.
    private static func order(_ float: Double, _ number: ArrowInt256) -> Int? {
        guard let number = number.int128 else { return nil }
        if float.isNaN || float >= 0x1p127 { return 1 }
        if float < -0x1p127 { return -1 }
        let whole = float.rounded(.down)
        let lower = Int128(whole)
        return lower == number ? (whole < float ? 1 : 0) : lower < number ? -1 : 1
    }
}

/// Decimals as the nearest floats.
struct NearestFloat {
    let scale: Int
    /// How many bytes the floats have.
    let width: Int

    func float(_ unscaled: ArrowInt256) -> Double {
        let double = double(unscaled)
        if width == 8 { return double }
        let nearest =
            width == 4
            ? Double(single(double, unscaled)) : Double(halfPrecisionBits: double.halfPrecisionBits)
        // Between the greatest number and infinity there is nothing that a column has.
        return nearest.isInfinite ? double : nearest
    }

    private func double(_ unscaled: ArrowInt256) -> Double {
        // The quotient of two floats that are exact is the nearest one.
        if let number = unscaled.int128, number.magnitude <= 1 << 53, 0...22 ~= scale {
            return Double(number) / Self.powersOfTen[scale]
        }
        return exact(unscaled)?.double ?? .nan
    }

    private func single(_ double: Double, _ unscaled: ArrowInt256) -> Float {
        // Rounded twice it is the same, unless it lies half-way between two of single precision.
        let isHalfWay = double.bitPattern & 0x1FFF_FFFF == 0x1000_0000
        return isHalfWay ? exact(unscaled)?.float ?? .nan : Float(double)
    }

    private func exact(_ unscaled: ArrowInt256) -> ExactNumber? {
        ExactNumber("\(unscaled)e\(-scale)")
    }

    /// Those that a `Double` has exactly.
    private static let powersOfTen: [Double] = (0...22).map { Double("1e\($0)") ?? .nan }
}

extension ValueOrders {
    @inline(__always)
    fileprivate func includes<Value: Comparable>(_ left: Value, _ right: Value) -> Bool {
        includes(left < right ? -1 : left == right ? 0 : 1)
    }
}

/// Compares the texts or binary of two columns: first it is found out how those of the left one lie in
/// memory, then those of the right one.
struct LeftBytesVisitor: ColumnBytesVisitor {
    let outcome: Bool
    let orders: ValueOrders
    let right: ArrowArray

    func visit(_ column: some ColumnBytes, _ rows: inout RowBits) {
        right.visitBytes(
            RightBytesVisitor(outcome: outcome, orders: orders, left: column), &rows)
    }
}

private struct RightBytesVisitor<Left: ColumnBytes>: ColumnBytesVisitor {
    let outcome: Bool
    let orders: ValueOrders
    let left: Left

    func visit(_ column: some ColumnBytes, _ rows: inout RowBits) {
        rows.keep(
            BytePairPredicate(left: left, right: column, orders: orders), matching: outcome)
    }
}

private struct BytePairPredicate<Left: ColumnBytes, Right: ColumnBytes>: RowPredicate {
    static var isCheap: Bool { false }

    let left: Left
    let right: Right
    let orders: ValueOrders

    @inline(__always)
    func matches(_ row: Int) -> Bool {
        let (left, right) = (left[row], right[row])
        if orders == .equal && left.count != right.count { return false }
        return orders.includes(ByteOrder.order(left, right))
    }
}
