internal import MarbleArrow

/// Reads the parts of a date, time or interval from left to right.
struct ByteCursor {
    let bytes: Bytes
    var position = 0

    init(_ bytes: Bytes) { self.bytes = bytes }

    var isAtEnd: Bool { position >= bytes.count }
    /// Zero at the end.
    var next: UInt8 { position < bytes.count ? bytes[position] : 0 }

    @inline(__always)
    mutating func take(_ character: Unicode.Scalar) -> Bool {
        take(byte: UInt8(truncatingIfNeeded: character.value))
    }

    @inline(__always)
    mutating func take(byte: UInt8) -> Bool {
        guard position < bytes.count, bytes[position] == byte else { return false }
        position &+= 1
        return true
    }

    mutating func skipSpaces() { while take(" ") {} }

    /// Takes up to `countMax` digits, 18 at most; nil if there is none.
    @inline(__always)
    mutating func number(countMax: Int) -> (value: Int, count: Int)? {
        let start = position
        var value = 0
        while position &- start < countMax, next &- 0x30 < 10 {
            value = value &* 10 &+ Int(next &- 0x30)
            position &+= 1
        }
        return position > start ? (value, position &- start) : nil
    }

    @inline(__always)
    mutating func twoDigits() -> Int? {
        guard position &+ 2 <= bytes.count else { return nil }
        let (tens, ones) = (bytes[position] &- 0x30, bytes[position &+ 1] &- 0x30)
        guard tens < 10, ones < 10 else { return nil }
        position &+= 2
        return Int(tens &* 10 &+ ones)
    }

    /// Takes the digits after a decimal point; nil if they are finer than nanoseconds.
    mutating func nanoseconds() -> Int? {
        guard let (value, count) = number(countMax: 9) else { return nil }
        while take("0") {}
        guard !next.isDigit else { return nil }
        switch count {
        case 3: return value &* 1_000_000
        case 6: return value &* 1000
        default: return (count..<9).reduce(value) { value, _ in value &* 10 }
        }
    }

    /// Takes letters, and returns them in lower case.
    mutating func word() -> String { letters().string.lowercased() }

    private mutating func letters() -> Bytes {
        let start = min(position, bytes.count)
        while next.isLetter { position += 1 }
        return bytes.part(start..<min(position, bytes.count))
    }

    /// Takes an English month name or its abbreviation.
    mutating func month() -> Int? {
        let name = word()
        guard name.utf8.count >= 3 else { return nil }
        return Self.months.firstIndex { $0.utf8.starts(with: name.utf8) }.map { $0 + 1 }
    }

    /// Takes `Z`, `UTC`, `+02`, `+0530` or `+05:30`, and returns the seconds east of UTC.
    mutating func offset() -> Int? {
        if take("Z") { return 0 }
        if next.isLetter {
            guard ["z", "utc", "gmt"].contains(word()) else { return nil }
            guard next == 0x2B || next == 0x2D else { return 0 }
        }
        let isWest = take("-")
        guard isWest || take("+"), let hours = number(countMax: 2)?.value, hours < 24 else {
            return nil
        }
        var seconds = hours * 3600
        for factor in [60, 1] where take(":") || next.isDigit {
            guard let part = twoDigits(), part < 60 else { return nil }
            seconds += part * factor
        }
        return isWest ? -seconds : seconds
    }

    /// Takes a time of day such as `9:30`, `09:30:00.5` or `9:30 PM`, and returns the nanoseconds since midnight.
    @inline(__always)
    mutating func timeOfDay() -> Int? {
        guard var hour = number(countMax: 2)?.value, take(":"), let minute = twoDigits() else {
            return nil
        }
        var (second, fraction) = (0, 0)
        if take(":") {
            guard let written = twoDigits() else { return nil }
            second = written
            if take(".") || take(",") {
                guard let written = nanoseconds() else { return nil }
                fraction = written
            }
        }
        skipSpaces()
        if next | 0x20 == 0x61 || next | 0x20 == 0x70 {
            let half = letters()
            guard half.spells("am") || half.spells("pm"), (1...12).contains(hour) else {
                return nil
            }
            hour = hour % 12 + (half.spells("pm") ? 12 : 0)
            skipSpaces()
        }
        guard hour < 24, minute < 60, second < 60 else { return nil }
        return ((hour * 60 + minute) * 60 + second) * 1_000_000_000 + fraction
    }

    private static let months = [
        "january", "february", "march", "april", "may", "june", "july", "august", "september",
        "october", "november", "december",
    ]
}
