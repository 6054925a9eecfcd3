internal import MarbleArrow

/// A length of time such as `1 year 2 months -3 days 04:05:06.7` or `90 s`.
struct WrittenInterval {
    private(set) var months: Int128 = 0
    private(set) var days: Int128 = 0
    private(set) var nanoseconds: Int128 = 0

    init?(_ bytes: Bytes) {
        var cursor = ByteCursor(bytes)
        repeat {
            let sign: Int128 = cursor.take("-") ? -1 : 1
            if sign > 0 { _ = cursor.take("+") }
            let start = cursor.position
            while cursor.next.isDigit { cursor.position += 1 }
            guard let count = UInt64(bytes.part(start..<cursor.position).string) else { return nil }
            if cursor.take(":") {
                guard let minutes = cursor.twoDigits(), minutes < 60,
                    let seconds = cursor.take(":") ? cursor.twoDigits() : 0, seconds < 60,
                    let fraction = cursor.take(".") ? cursor.nanoseconds() : 0, cursor.isAtEnd
                else { return nil }
                let total = Int128(count) * 3600 + Int128(minutes * 60 + seconds)
                nanoseconds += sign * (total * TimeText.second + Int128(fraction))
                return
            }
            guard let fraction = cursor.take(".") ? cursor.nanoseconds() : 0 else { return nil }
            cursor.skipSpaces()
            let unit = cursor.word()
            let whole = sign * Int128(count)
            switch unit {
            case "year" where fraction == 0, "years" where fraction == 0: months += 12 * whole
            case "mon", "mons", "month", "months":
                guard fraction == 0 else { return nil }
                months += whole
            case "day" where fraction == 0, "days" where fraction == 0: days += whole
            default:
                guard let length = TimeText.duration("1 \(unit)"), bytes.count < 200,
                    (length * Int128(fraction)).isMultiple(of: TimeText.second)
                else { return nil }
                nanoseconds += whole * length + sign * length * Int128(fraction) / TimeText.second
            }
            _ = cursor.take(",")
            cursor.skipSpaces()
        } while !cursor.isAtEnd
    }
}
