internal import MarbleArrow

/// A format of dates or timestamps in the notation of `strptime`, such as `%d.%m.%y`.
struct DatePattern: Sendable, Equatable {
    private enum Part: Equatable {
        case literal(UInt8)
        case field(Unicode.Scalar)
    }

    private var parts: [Part] = []

    init(_ format: String) throws {
        let expanded = [("%-", "%"), ("%T", "%H:%M:%S"), ("%F", "%Y-%m-%d"), ("%R", "%H:%M")]
            .reduce(format) { $0.replacing($1.0, with: $1.1) }
        var bytes = Array(expanded.utf8)[...]
        while let byte = bytes.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                parts.append(.literal(byte))
                continue
            }
            guard let code = bytes.popFirst(), "YymdeHIMSfgnpzZbBhaA".utf8.contains(code) else {
                throw FileError(
                    "the date format \(format.quoted) has an unsupported field; "
                        + "use %Y %y %m %d %b %B %a %A %H %I %M %S %f %p %z")
            }
            parts.append(.field(Unicode.Scalar(code)))
        }
        guard parts.contains(.field("Y")) || parts.contains(.field("y")) else {
            throw FileError(
                "the date format \(format.quoted) has no year; write it like '%d.%m.%Y'")
        }
    }

    /// A time may follow the date even if the pattern has none, so one pattern serves dates and timestamps.
    func date(_ bytes: Bytes) -> WrittenDate? {
        var cursor = ByteCursor(bytes)
        var date = WrittenDate()
        var (hour, minute, second, fraction) = (Int?.none, 0, 0, 0)
        var isAfternoon: Bool?
        for part in parts {
            guard case .field(let code) = part else {
                guard part == .literal(cursor.next) else { return nil }
                cursor.position += 1
                continue
            }
            switch code {
            case "Y":
                guard let year = cursor.number(countMax: 4), year.count == 4 else { return nil }
                date.year = year.value
            case "y":
                // The century that POSIX specifies.
                guard let year = cursor.twoDigits() else { return nil }
                date.year = year + (year < 69 ? 2000 : 1900)
            case "b", "B", "h":
                guard let month = cursor.month() else { return nil }
                date.month = month
            case "a", "A": guard !cursor.word().isEmpty else { return nil }
            case "f", "g", "n":
                guard let written = cursor.nanoseconds() else { return nil }
                fraction = written
            case "p":
                let half = cursor.word()
                guard half == "am" || half == "pm" else { return nil }
                isAfternoon = half == "pm"
            case "z", "Z":
                guard let offset = cursor.offset() else { return nil }
                date.offset = offset
            default:
                guard let value = cursor.number(countMax: 2)?.value else { return nil }
                switch code {
                case "m": date.month = value
                case "d", "e": date.day = value
                case "M": minute = value
                case "S": second = value
                default: hour = value
                }
            }
        }
        guard var hour else { return date.takeTime(&cursor) ? date : nil }
        if let isAfternoon {
            guard (1...12).contains(hour) else { return nil }
            hour = hour % 12 + (isAfternoon ? 12 : 0)
        }
        guard cursor.isAtEnd, hour < 24, minute < 60, second < 60 else { return nil }
        date.time = ((hour * 60 + minute) * 60 + second) * 1_000_000_000 + fraction
        return date
    }
}

extension [DatePattern] {
    /// The date that the first matching pattern reads, or else one whose form needs no guess.
    @inline(__always)
    func date(_ bytes: Bytes) -> WrittenDate? {
        guard !isEmpty else { return WrittenDate(bytes) }
        for pattern in self {
            if let date = pattern.date(bytes) { return date }
        }
        return WrittenDate(bytes).flatMap { $0.ambiguousSeparator == 0 ? $0 : nil }
    }
}
