/// What a column of text seems to hold: what all of its values are, as far as they were looked at.
enum TextKind: Equatable {
    /// Nothing but nulls.
    case nothing
    case bool, integer, float, date, time
    /// Date and time; with more than six digits behind the second, or with a zone.
    case moment(isFine: Bool, hasZone: Bool)
    case text

    /// The kind of one value, which has no blanks around it.
    ///
    /// What would lose something as a number is text: a zip code that begins with zero, a telephone number with its plus,
    /// a number of more digits than an int64 has.
    init(_ bytes: UnsafeRawBufferPointer) {
        guard let first = bytes.first else {
            self = .nothing
            return
        }
        if first.isDigit || first == UInt8(ascii: "-") || first == UInt8(ascii: ".") {
            self = Self.number(bytes) ?? Self.time(bytes) ?? .text
        } else if bytes.count <= 8, let word = TextWord(bytes) {
            self = word == .true || word == .false ? .bool : .float
        } else {
            self = .text
        }
    }

    private static func number(_ bytes: UnsafeRawBufferPointer) -> TextKind? {
        var position = bytes[0] == UInt8(ascii: "-") ? 1 : 0
        func skipDigits() -> Int {
            let start = position
            while position < bytes.count, bytes[position].isDigit { position += 1 }
            return position - start
        }
        let start = position
        let wholeCount = skipDigits()
        let hasLeadingZero = wholeCount > 1 && bytes[start] == UInt8(ascii: "0")
        if position == bytes.count {
            guard wholeCount > 0, !hasLeadingZero else { return wholeCount > 0 ? .text : nil }
            return wholeCount < 19 || TextNumber.integer(bytes) != nil ? .integer : .text
        }
        var fractionCount = 0
        if bytes[position] == UInt8(ascii: ".") {
            position += 1
            fractionCount = skipDigits()
        }
        guard wholeCount + fractionCount > 0 else { return nil }
        if position < bytes.count, bytes[position] | 0x20 == UInt8(ascii: "e") {
            position += 1
            if position < bytes.count, bytes[position] == 0x2B || bytes[position] == 0x2D {
                position += 1
            }
            guard skipDigits() > 0 else { return nil }
        }
        guard position == bytes.count else { return nil }
        return hasLeadingZero ? .text : .float
    }

    private static func time(_ bytes: UnsafeRawBufferPointer) -> TextKind? {
        guard bytes.count >= 8, bytes.count <= 48 else { return nil }
        let colon = UInt8(ascii: ":")
        if bytes[2] == colon {
            // Without seconds it may be a result as well.
            guard bytes[5] == colon, TimeText.time(String(decoding: bytes, as: UTF8.self)) != nil
            else { return nil }
            return .time
        }
        guard bytes.count >= 10, bytes[4] == UInt8(ascii: "-"), bytes[7] == UInt8(ascii: "-")
        else { return nil }
        if bytes.count == 10 { return TextMoment(bytes) == nil ? nil : .date }
        if let moment = TextMoment(bytes) {
            return .moment(isFine: moment.fractionDigitCount > 6, hasZone: moment.hasZone)
        }
        let text = String(decoding: bytes, as: UTF8.self)
        guard bytes.count >= 16, bytes[13] == colon, TimeText.moment(text) != nil else {
            return nil
        }
        let clock = bytes[11...]
        let fraction = clock.drop { $0 != UInt8(ascii: ".") }.dropFirst().prefix { $0.isDigit }
        let hasZone = clock.contains { !$0.isDigit && $0 != colon && $0 != UInt8(ascii: ".") }
        return .moment(isFine: fraction.count > 6, hasZone: hasZone)
    }

    /// What values of both kinds are.
    mutating func join(_ other: TextKind) {
        if self == other || other == .nothing { return }
        switch (self, other) {
        case (.nothing, _): self = other
        case (.integer, .float), (.float, .integer): self = .float
        case (.date, .moment(_, hasZone: false)): self = other
        case (.moment(_, hasZone: false), .date): break
        case (.moment(let isFine, let hasZone), .moment(let isOtherFine, let hasOtherZone))
        where hasZone == hasOtherZone:
            self = .moment(isFine: isFine || isOtherFine, hasZone: hasZone)
        default: self = .text
        }
    }

    /// The type of a column of such values.
    var type: ArrowType {
        switch self {
        case .nothing, .text: .utf8
        case .bool: .bool
        case .integer: .int64
        case .float: .float64
        case .date: .date32
        case .time: .time64(.microsecond)
        case .moment(let isFine, let hasZone):
            .timestamp(isFine ? .nanosecond : .microsecond, timezone: hasZone ? "UTC" : nil)
        }
    }
}

/// Words that are values of other types than text.
enum TextWord {
    case `true`, `false`, notANumber, infinity, negativeInfinity

    /// Upper and lower case are the same.
    init?(_ bytes: UnsafeRawBufferPointer) {
        switch bytes.count {
        case 3...9: break
        default: return nil
        }
        switch String(decoding: bytes.lazy.map { $0 | 0x20 }, as: UTF8.self) {
        case "true": self = .true
        case "false": self = .false
        case "nan": self = .notANumber
        case "inf", "infinity", "+inf": self = .infinity
        case "-inf", "-infinity": self = .negativeInfinity
        default: return nil
        }
    }
}
