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
        guard type.is(.bool, .date, .timestamp, .timestamptz), text.utf8.count < 64 else {
            return nil
        }
        let word: String = text.trimmed.lowercased()
        if type.is(.bool) { return ["on": .string("true"), "off": .string("false")][word] }
        if let moment = moments[word] { return .expression(moment) }
        let bytes: [UInt8] = Array(word.utf8)
        if bytes.prefix(while: { $0 &- 0x30 < 10 }).count == 8 {
            return .string(
                "\(word.prefix(4))-\(word.dropFirst(4).prefix(2))-\(text.trimmed.dropFirst(6))")
        }
        // PostgreSQL ignores the zone in a value without one, whereas DuckDB converts it to UTC.
        guard !type.is(.timestamptz), let colon = bytes.firstIndex(of: 0x3A),
            let sign = bytes[colon...].firstIndex(where: { $0 == 0x2B || $0 == 0x2D }),
            bytes[(sign + 1)...].allSatisfy({ $0 &- 0x30 <= 10 })
        else { return nil }
        return .string(String(decoding: text.trimmed.utf8.prefix(sign), as: UTF8.self).trimmed)
    }
}

extension String {
    var trimmed: String {
        var rest: Substring = drop(while: \.isWhitespace)
        while rest.last?.isWhitespace == true { rest.removeLast() }
        return String(rest)
    }
}
