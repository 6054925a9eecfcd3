/// Dates as people write them, `31.1.2026` or `2026/01/31 12:00`, in the form that is read: `2026-01-31 12:00`.
enum CSVDates {
    /// Writes the usual form of a date, and what stands behind it, in place of `plain`; returns false for anything else.
    ///
    /// With points the day comes first. With slashes only `order` can tell.
    static func rewrite(
        _ bytes: UnsafeRawBufferPointer, _ order: ArrowCSVFormat.DateOrder?, _ plain: inout [UInt8]
    ) -> Bool {
        guard bytes.count >= 8, bytes[0].isDigit else { return false }
        let dash = UInt8(ascii: "-")
        if bytes[4] == dash, bytes[7] == dash { return false }
        var position = 0
        func number() -> (value: Int, digitCount: Int)? {
            let start = position
            var value = 0
            while position < bytes.count, bytes[position].isDigit, position - start < 4 {
                value = value * 10 + Int(bytes[position] - UInt8(ascii: "0"))
                position += 1
            }
            return position > start ? (value, position - start) : nil
        }
        guard let first = number(), position < bytes.count else { return false }
        let separator = bytes[position]
        guard [0x2E, 0x2F, 0x2D].contains(separator) else { return false }
        position += 1
        guard let second = number(), position < bytes.count, bytes[position] == separator else {
            return false
        }
        position += 1
        guard let third = number(), position == bytes.count || !bytes[position].isDigit else {
            return false
        }
        guard second.digitCount <= 2 else { return false }
        var (year, month, day) = (first.value, second.value, third.value)
        switch (first.digitCount, third.digitCount) {
        case (4, 1...2): break
        case (1...2, 4):
            guard let order = separator == 0x2E ? .dayFirst : order else { return false }
            (year, month, day) =
                order == .dayFirst
                ? (third.value, second.value, first.value)
                : (third.value, first.value, second.value)
        default: return false
        }
        plain.removeAll(keepingCapacity: true)
        func append(_ value: Int, _ digitCount: Int) {
            var divisor = digitCount == 4 ? 1000 : 10
            while divisor > 0 {
                plain.append(UInt8(ascii: "0") + UInt8(value / divisor % 10))
                divisor /= 10
            }
        }
        append(year, 4)
        plain.append(dash)
        append(month, 2)
        plain.append(dash)
        append(day, 2)
        plain.append(contentsOf: bytes[position...])
        return true
    }
}
