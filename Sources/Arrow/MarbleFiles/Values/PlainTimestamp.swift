internal import MarbleArrow

/// A valid timestamp in the form that programs write: `2024-01-31 10:00:00.5` or `2024-01-31T10:00:00Z`.
///
/// Unlike `WrittenDate`, which reads all forms, it fits into registers.
struct PlainTimestamp {
    /// Nanoseconds since midnight.
    let time: Int
    let year: Int16
    private let month: UInt8
    private let day: UInt8
    let isUTC: Bool

    init?(_ bytes: Bytes) {
        guard bytes.count >= 19, bytes[4] == 0x2D, bytes[7] == 0x2D,
            bytes[10] == 0x20 || bytes[10] == 0x54,
            bytes[13] == 0x3A, bytes[16] == 0x3A
        else { return nil }
        let (century, rest) = (Self.pair(bytes, 0), Self.pair(bytes, 2))
        let (year, month, day) = (century &* 100 &+ rest, Self.pair(bytes, 5), Self.pair(bytes, 8))
        let (hour, minute, second) = (
            Self.pair(bytes, 11), Self.pair(bytes, 14), Self.pair(bytes, 17)
        )
        guard century < 100, rest < 100, month >= 1, month <= 12, day >= 1, hour < 24, minute < 60,
            second < 60,
            day <= 28 || day <= TimeText.dayCount(month: month, year: year)
        else { return nil }
        let isUTC = bytes[bytes.count &- 1] == 0x5A
        let end = bytes.count &- (isUTC ? 1 : 0)
        var fraction = 0
        if end > 19 {
            guard bytes[19] == 0x2E, end > 20, end <= 29 else { return nil }
            for position in 20..<29 {
                let digit = position < end ? bytes[position] &- 0x30 : 0
                guard digit < 10 else { return nil }
                fraction = fraction &* 10 &+ Int(digit)
            }
        }
        let seconds: Int = (hour &* 60 &+ minute) &* 60 &+ second
        time = seconds &* 1_000_000_000 &+ fraction
        self.year = Int16(truncatingIfNeeded: year)
        self.month = UInt8(truncatingIfNeeded: month)
        self.day = UInt8(truncatingIfNeeded: day)
        self.isUTC = isUTC
    }

    /// The value of two digits, or 100 for other bytes.
    @inline(__always)
    private static func pair(_ bytes: Bytes, _ position: Int) -> Int {
        let (tens, ones) = (bytes[position] &- 0x30, bytes[position &+ 1] &- 0x30)
        return tens < 10 && ones < 10 ? Int(tens &* 10 &+ ones) : 100
    }

    /// The microseconds since 1970; nil if the time is more precise.
    @inline(__always)
    var microseconds: Int64? {
        guard time % 1000 == 0 else { return nil }
        let days = TimeText.daysSince1970(year: Int(year), month: Int(month), day: Int(day))
        return Int64(days &* 86_400_000_000 &+ time / 1000)
    }
}
