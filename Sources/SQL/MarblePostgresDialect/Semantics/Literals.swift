/// A number as PostgreSQL reads it, which is exact even with an exponent.
struct NumberLiteral {
    /// This has a sign if the number is negative, and no exponent.
    let digits: String
    let precision: Int
    let scale: Int

    /// Returns nil for another text, and for a number with more than 38 digits.
    init?(_ text: String) {
        var rest: Substring = text[...]
        let sign: String = rest.first == "-" ? "-" : ""
        if rest.first == "-" || rest.first == "+" { rest.removeFirst() }
        let parts: [Substring] = rest.split(omittingEmptySubsequences: false) {
            $0 == "e" || $0 == "E"
        }
        let halves: [Substring] = parts[0].split(separator: ".", omittingEmptySubsequences: false)
        var all: String = halves.joined()
        guard parts.count <= 2, halves.count <= 2, !all.isEmpty,
            all.utf8.allSatisfy({ $0 &- 0x30 < 10 }),
            let exponent = parts.count == 2 ? Int8(parts[1]) : 0
        else { return nil }
        let shift: Int = (halves.count == 2 ? halves[1].count : 0) - Int(exponent)
        scale = max(shift, 0)
        all = String((all + String(repeating: "0", count: scale - shift)).drop { $0 == "0" })
        all = String(repeating: "0", count: max(scale + 1 - all.count, 0)) + all
        precision = all.count
        guard precision <= 38 else { return nil }
        digits = sign + all.dropLast(scale) + (scale > 0 ? "." + all.suffix(scale) : "")
    }
}

/// The spelling in which DuckDB reads a string as PostgreSQL does.
enum LiteralSpelling {
    case string(String)
    case expression(String)

    private static let moments: [String: String] = [
        "now": "current_timestamp", "today": "current_date", "tomorrow": "current_date + 1",
        "yesterday": "current_date - 1",
    ]

    /// Returns nil if the string can stay.
    static func of(_ text: String, as type: ValueType) -> LiteralSpelling? {
        // PostgreSQL has no nanoseconds, so its reading would round them.
        guard type.is(.bool, .date, .time, .timestamp, .timestamptz, .interval), type.scale == 0
        else { return nil }
        let word: String = text.trimmed.lowercased()
        if type.is(.bool) { return ["on": .string("true"), "off": .string("false")][word] }
        if let moment = moments[word], !type.is(.time, .interval) { return .expression(moment) }
        return isPlain(word, as: type)
            ? nil : .expression("marble_pg_\(type.base.rawValue)_input(\(text.quotedText))")
    }

    /// Whether a time has a usual spelling, which both systems read alike.
    private static func isPlain(_ word: String, as type: ValueType) -> Bool {
        if type.is(.interval) {
            let parts: [Substring] = word.split(separator: " ")
            return parts.count == 2 && UInt32(parts[0]) != nil && parts[0].first != "+"
                && TypeName.intervalFields.contains(String(parts[1]))
        }
        var shape: String = String(
            decoding: word.utf8.map { $0 &- 0x30 < 10 ? 0x30 : $0 == 0x74 ? 0x20 : $0 },
            as: UTF8.self)
        // PostgreSQL ignores the zone in a value without one, whereas DuckDB converts it to UTC.
        if type.is(.timestamptz), shape.utf8.count > 19,
            let zone = ["z", "+00", "-00", "+00:00", "-00:00"].first(where: shape.hasSuffix)
        {
            shape.removeLast(zone.count)
        }
        let full: String = type.is(.time) ? "00:00:00.000000" : "0000-00-00 00:00:00.000000"
        return full.hasPrefix(shape) && shape.last == "0"
            && shape.utf8.count >= (type.is(.time) ? 5 : 10)
    }
}

extension String {
    var trimmed: String {
        var rest: Substring = drop(while: \.isWhitespace)
        while rest.last?.isWhitespace == true { rest.removeLast() }
        return String(rest)
    }
}
