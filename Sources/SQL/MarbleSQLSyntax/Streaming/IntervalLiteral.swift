/// Reads a constant interval of a fixed length.
enum IntervalLiteral {
    private static let units: [(names: [String], microseconds: Double)] = [
        (["us", "usec", "microsecond"], 1), (["ms", "msec", "millisecond"], 1e3),
        (["s", "sec", "second"], 1e6),
        (["m", "min", "minute"], 6e7), (["h", "hr", "hour"], 3.6e9), (["d", "day"], 8.64e10),
        (["w", "week"], 6.048e11),
    ]
    /// About 300 years.
    private static let microsecondsMax: Double = 1e16

    /// The microseconds of `INTERVAL '5' SECOND`, `INTERVAL '1 hour 30 minutes'`, `'5 s'::interval` and the like; nil for any other
    /// expression, and for months.
    static func microseconds(_ given: Range<Int>, in tokens: SQLTokens) -> Int64? {
        var range = given
        while tokens.isParenthesized(range) { range = range.dropFirst().dropLast() }
        if range.count == 4, tokens.isCast(range.lowerBound + 1),
            tokens.isWord(range.upperBound - 1, "INTERVAL")
        {
            range = range.prefix(1)
        } else if tokens.isWord(range.lowerBound, "INTERVAL") {
            range = range.dropFirst()
        }
        guard let first = range.first, range.count <= 2,
            let number = tokens.string(first) ?? tokens.word(first),
            let unit = range.count == 1 ? "" : tokens.word(first + 1)
        else { return nil }
        return microseconds("\(number) \(unit)")
    }

    private static func microseconds(_ text: String) -> Int64? {
        var rest = text.lowercased().drop { $0 == " " }
        func take(while matches: (Character) -> Bool) -> String {
            let word = rest.prefix(while: matches)
            rest = rest[word.endIndex...].drop { $0 == " " }
            return String(word)
        }
        var total: Double?
        while !rest.isEmpty {
            let parts = take { $0.isASCII && $0.isNumber || ".:-".contains($0) }.split(
                separator: ":", omittingEmptySubsequences: false)
            let (numbers, name) = (parts.compactMap { Double($0) }, take(while: \.isLetter))
            guard numbers.count == parts.count, numbers.count <= 3 else { return nil }
            if numbers.count > 1, name.isEmpty, !parts.joined().contains("-") {
                total =
                    (total ?? 0) + zip(numbers, [3.6e9, 6e7, 1e6]).reduce(0) { $0 + $1.0 * $1.1 }
            } else if numbers.count == 1,
                let unit = units.first(where: { $0.names.contains(name) })
                    ?? units.first(where: {
                        name.count > 2 && name.last == "s"
                            && $0.names.contains(String(name.dropLast()))
                    })
            {
                total = (total ?? 0) + numbers[0] * unit.microseconds
            } else if numbers != [0] {
                return nil
            } else {
                total = total ?? 0
            }
        }
        return total.flatMap { abs($0) <= microsecondsMax ? Int64($0.rounded()) : nil }
    }
}
