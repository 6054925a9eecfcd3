import MarbleArrow

/// Finds the least and the greatest value of a column.
extension ArrowArray {
    /// The numbers that stand for them (see `ArrowType.numbers`); nil if all values are null, or if the
    /// type's values are bytes or have no order.
    var extremeNumbers: (least: ArrowInt256, greatest: ArrowInt256)? {
        guard nullCount < length, let values = type.numbers == nil ? nil : firstValue else {
            return nil
        }
        defer { withExtendedLifetime(self) {} }
        var rows = RowBits(all: length)
        keepValues(&rows)
        switch type {
        case .bool:
            var trueRows = rows
            trueRows.keep(BitmapReader(self.values.stableBytes, offset: offset), set: true)
            let count = trueRows.count
            return (ArrowInt256(count == rows.count ? 1 : 0), ArrowInt256(count > 0 ? 1 : 0))
        case .decimal256:
            let reader = NumberReader(values, type)
            var extremes: (least: ArrowInt256, greatest: ArrowInt256)?
            rows.forEach { row in
                let number = reader.wideNumber(row)
                let (least, greatest) = extremes ?? (number, number)
                extremes = (min(least, number), max(greatest, number))
            }
            return extremes
        default:
            var extremes: (least: ArrowInt256, greatest: ArrowInt256)?
            type.visit(ExtremeVisitor(rows: rows, values: values), &extremes)
            return extremes
        }
    }

    /// The rows of the least and the greatest text or binary; nil if all are null, or for other types.
    var extremeRows: (least: Int, greatest: Int)? {
        guard nullCount < length else { return nil }
        var rows = RowBits(all: length)
        keepValues(&rows)
        var extremes: (least: Int, greatest: Int)?
        visitBytes(ExtremeRowVisitor(rows: rows), &extremes)
        return extremes
    }
}

private struct ExtremeVisitor: StoredValueVisitor {
    let rows: RowBits
    let values: UnsafeRawPointer

    func visit<Value: StoredValue>(
        _ type: Value.Type, _ extremes: inout (least: ArrowInt256, greatest: ArrowInt256)?
    ) {
        var least = Value.Number.max
        var greatest = Value.Number.min
        for (index, word) in rows.words.enumerated() {
            if word == .max {
                // The compiler makes vector instructions of this loop.
                for bit in 0..<64 {
                    let number = Value.number(values, index &* 64 &+ bit)
                    least = min(least, number)
                    greatest = max(greatest, number)
                }
            } else {
                var open = word
                while open != 0 {
                    let number = Value.number(values, index &* 64 &+ open.trailingZeroBitCount)
                    least = min(least, number)
                    greatest = max(greatest, number)
                    open &= open &- 1
                }
            }
        }
        extremes = (ArrowInt256(Int128(least)), ArrowInt256(Int128(greatest)))
    }
}

private struct ExtremeRowVisitor: ColumnBytesVisitor {
    let rows: RowBits

    func visit(_ column: some ColumnBytes, _ extremes: inout (least: Int, greatest: Int)?) {
        guard let first = rows.first else { return }
        var (leastRow, greatestRow) = (first, first)
        var (least, greatest) = (column[first], column[first])
        // Mostly the first eight bytes say enough.
        var (leastPrefix, greatestPrefix) = (column.prefix(first), column.prefix(first))
        rows.forEach { row in
            let prefix = column.prefix(row)
            if prefix > leastPrefix && prefix < greatestPrefix { return }
            let value = column[row]
            if prefix < leastPrefix
                || prefix == leastPrefix && ByteOrder.order(value, least) < 0
            {
                (leastRow, least, leastPrefix) = (row, value, prefix)
            } else if prefix > greatestPrefix
                || prefix == greatestPrefix && ByteOrder.order(value, greatest) > 0
            {
                (greatestRow, greatest, greatestPrefix) = (row, value, prefix)
            }
        }
        extremes = (leastRow, greatestRow)
    }
}
