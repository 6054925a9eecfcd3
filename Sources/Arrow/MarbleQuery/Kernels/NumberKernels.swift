import MarbleArrow

/// Loops over columns whose values stand for numbers (see `ArrowType.numbers`).
extension ArrowArray {
    /// The values from the first row on, after a check that they are all there.
    var firstValue: UnsafeRawPointer? {
        let values = values.stableBytes
        let isComplete =
            type == .bool
            ? values.count >= (offset + length + 7) / 8
            : type.byteWidth.map { values.count / $0 >= offset + length } ?? false
        precondition(isComplete, "a column has fewer values than rows")
        return values.baseAddress.map { $0 + offset * (type.byteWidth ?? 0) }
    }

    /// Keeps the rows whose values are in a range, which is neither empty nor all there are, or those
    /// whose values aren't.
    func keep(_ rows: inout RowBits, _ outcome: Bool, in range: NumberRange) {
        guard length > 0, let values = firstValue else { return }
        defer { withExtendedLifetime(self) {} }
        switch type {
        case .bool:
            let isTrueWanted = range.contains(ArrowInt256(1)) == outcome
            rows.keep(BitmapReader(self.values.stableBytes, offset: offset), set: isTrueWanted)
        case .float32:
            let bounds = (Int32(truncatingIfNeeded: range.lower.low), range.upper.low)
            Self.keep(
                &rows, outcome, values, lower: bounds.0, upper: Int32(truncatingIfNeeded: bounds.1),
                infinity: FloatOrder.floatInfinity, FloatOrder.float)
        case .float64:
            let bounds = (Int64(truncatingIfNeeded: range.lower.low), range.upper.low)
            Self.keep(
                &rows, outcome, values, lower: bounds.0, upper: Int64(truncatingIfNeeded: bounds.1),
                infinity: FloatOrder.doubleInfinity, FloatOrder.double)
        case .decimal256:
            rows.keep(WideRangePredicate(values: values, range: range), matching: outcome)
        default:
            type.visit(RangeVisitor(outcome: outcome, values: values, range: range), &rows)
        }
    }

    /// Floats are compared as such: not-a-number is then in no range, which is why ranges that have it
    /// are looked for by what isn't in them.
    private static func keep<Float: BinaryFloatingPoint & BitwiseCopyable, Number: SignedInteger>(
        _ rows: inout RowBits, _ outcome: Bool, _ values: UnsafeRawPointer, lower: Number,
        upper: Number, infinity: Number, _ float: (Number) -> Float
    ) {
        if upper > infinity {
            let below = UpperBoundPredicate(
                values: values, upper: lower > infinity ? float(infinity) : float(lower - 1))
            rows.keep(below, matching: !outcome)
        } else if lower == -infinity {
            rows.keep(
                UpperBoundPredicate(values: values, upper: float(upper)), matching: outcome)
        } else {
            let range = FloatRangePredicate(
                values: values, lower: float(lower), upper: float(upper))
            rows.keep(range, matching: outcome)
        }
    }

    /// Keeps the rows whose values are in a table, or those whose values aren't.
    func keep(_ rows: inout RowBits, _ outcome: Bool, in table: NumberTable) {
        guard length > 0, let values = firstValue else { return }
        defer { withExtendedLifetime(self) {} }
        if case .search = table.lookup {
            let predicate = WideTablePredicate(
                values: values, isWide: type.byteWidth == 32, items: table.items)
            rows.keep(predicate, matching: outcome)
        } else {
            type.visit(
                TableVisitor(outcome: outcome, values: values, lookup: table.lookup), &rows)
        }
    }
}

private struct RangeVisitor: StoredValueVisitor {
    let outcome: Bool
    let values: UnsafeRawPointer
    let range: NumberRange

    func visit<Value: StoredValue>(_ type: Value.Type, _ rows: inout RowBits) {
        let lower = Value.Number(truncatingIfNeeded: range.lower.low)
        let upper = Value.Number(truncatingIfNeeded: range.upper.low)
        rows.keep(
            RangePredicate<Value>(
                values: values, lower: lower,
                distance: Value.Number.Magnitude(truncatingIfNeeded: upper &- lower)),
            matching: outcome)
    }
}

private struct RangePredicate<Value: StoredValue>: RowPredicate {
    static var isCheap: Bool { true }

    let values: UnsafeRawPointer
    let lower: Value.Number
    let distance: Value.Number.Magnitude

    /// What is below the range becomes a large distance, so one comparison is enough.
    @inline(__always)
    func matches(_ row: Int) -> Bool {
        Value.Number.Magnitude(truncatingIfNeeded: Value.number(values, row) &- lower) <= distance
    }
}

private struct UpperBoundPredicate<Float: BinaryFloatingPoint & BitwiseCopyable>: RowPredicate {
    static var isCheap: Bool { true }

    let values: UnsafeRawPointer
    let upper: Float

    @inline(__always)
    func matches(_ row: Int) -> Bool {
        values.loadUnaligned(fromByteOffset: row &* MemoryLayout<Float>.size, as: Float.self)
            <= upper
    }
}

private struct FloatRangePredicate<Float: BinaryFloatingPoint & BitwiseCopyable>: RowPredicate {
    static var isCheap: Bool { true }

    let values: UnsafeRawPointer
    let lower: Float
    let upper: Float

    @inline(__always)
    func matches(_ row: Int) -> Bool {
        let value = values.loadUnaligned(
            fromByteOffset: row &* MemoryLayout<Float>.size, as: Float.self)
        // Both are looked at always: a branch would cost more.
        return (value >= lower ? 1 : 0) & (value <= upper ? 1 : 0) != 0
    }
}

/// A value of 256 bits, or one of 128.
@inline(__always)
private func wideNumber(_ values: UnsafeRawPointer, _ row: Int, isWide: Bool) -> ArrowInt256 {
    guard isWide else { return ArrowInt256(Int128.load(values, row)) }
    return ArrowInt256(
        high: Int128.load(values, 2 &* row &+ 1),
        low: UInt128(bitPattern: Int128.load(values, 2 &* row)))
}

private struct WideRangePredicate: RowPredicate {
    static var isCheap: Bool { false }

    let values: UnsafeRawPointer
    let range: NumberRange

    func matches(_ row: Int) -> Bool {
        range.contains(wideNumber(values, row, isWide: true))
    }
}

private struct WideTablePredicate: RowPredicate {
    static var isCheap: Bool { false }

    let values: UnsafeRawPointer
    let isWide: Bool
    let items: [ArrowInt256]

    func matches(_ row: Int) -> Bool {
        let number = wideNumber(values, row, isWide: isWide)
        let position = items.firstPosition { $0 >= number }
        return position < items.count && items[position] == number
    }
}

private struct TableVisitor: StoredValueVisitor {
    let outcome: Bool
    let values: UnsafeRawPointer
    let lookup: NumberTable.Lookup

    func visit<Value: StoredValue>(_ type: Value.Type, _ rows: inout RowBits) {
        switch lookup {
        case .bitmap(let least, let words):
            words.withUnsafeBufferPointer { words in
                rows.keep(
                    BitmapPredicate<Value>(values: values, least: least, words: words),
                    matching: outcome)
            }
        case .slots(let slots, let free, let seed):
            slots.withUnsafeBufferPointer { slots in
                rows.keep(
                    SlotPredicate<Value>(values: values, slots: slots, free: free, seed: seed),
                    matching: outcome)
            }
        case .search: break
        }
    }
}

private struct BitmapPredicate<Value: StoredValue>: RowPredicate {
    static var isCheap: Bool { true }

    let values: UnsafeRawPointer
    let least: UInt64
    let words: UnsafeBufferPointer<UInt64>

    @inline(__always)
    func matches(_ row: Int) -> Bool {
        guard let bits = Value.bits(values, row) else { return false }
        let distance = bits &- least
        guard distance >> 6 < UInt64(words.count) else { return false }
        return words[Int(truncatingIfNeeded: distance >> 6)] >> (distance & 63) & 1 != 0
    }
}

private struct SlotPredicate<Value: StoredValue>: RowPredicate {
    static var isCheap: Bool { false }

    let values: UnsafeRawPointer
    let slots: UnsafeBufferPointer<UInt64>
    let free: UInt64
    let seed: UInt64

    @inline(__always)
    func matches(_ row: Int) -> Bool {
        guard let number = Value.bits(values, row) else { return false }
        var place = Int(truncatingIfNeeded: HashMix.mix(number, seed))
        while true {
            place &= slots.count &- 1
            let found = slots[place]
            // The number that marks free places isn't in the table.
            if found == free { return false }
            if found == number { return true }
            place &+= 1
        }
    }
}
