/// Parses the intervals and sizes in table options. Replicas parse them when they apply a command, so a text that is accepted
/// must keep its value in later releases.
package enum OptionQuantity {
    private static let byteCountMax: Int = 128
    private static let day: Double = 86_400_000
    private static let year: Double = 365 * day

    /// In milliseconds.
    private static let timeUnits: [(names: [String], size: Double)] = [
        (["ms", "millisecond", "milliseconds"], 1),
        (["s", "sec", "secs", "second", "seconds"], 1000),
        (["min", "mins", "minute", "minutes"], 60_000),
        (["h", "hr", "hrs", "hour", "hours"], 3_600_000),
        (["d", "day", "days"], day),
        (["w", "week", "weeks"], 7 * day),
        (["mon", "mons", "month", "months"], 30 * day),
        (["y", "year", "years"], year),
    ]

    private static let sizeUnits: [String: Double] = [
        "": 1, "b": 1, "bytes": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
        "kib": 0x1p10, "mib": 0x1p20, "gib": 0x1p30, "tib": 0x1p40,
    ]

    /// An interval such as `30 days`, `1.5h` or `1 day 12 hours`, from 1 millisecond to 1000 years.
    package static func duration(_ text: String) -> Duration? {
        milliseconds(text).flatMap { $0 >= 1 ? .milliseconds(Int64($0.rounded())) : nil }
    }

    /// The same, or zero.
    package static func delay(_ text: String) -> Duration? {
        milliseconds(text) == 0 ? .zero : duration(text)
    }

    private static func milliseconds(_ text: String) -> Double? {
        guard let terms = terms(of: text), !terms.isEmpty else { return nil }
        var milliseconds: Double = 0
        for (number, name) in terms {
            guard let unit = timeUnits.first(where: { $0.names.contains(name) }) else { return nil }
            milliseconds += number * unit.size
        }
        return milliseconds <= 1000 * year ? milliseconds : nil
    }

    /// A positive size such as `1000000` or `10 GiB`.
    static func byteCount(_ text: String) -> Int? {
        guard let terms = terms(of: text), terms.count == 1, let unit = sizeUnits[terms[0].unit],
            (1...0x1p62).contains(terms[0].number * unit)
        else { return nil }
        return Int(terms[0].number * unit)
    }

    /// Unsigned decimal numbers, each with the lowercase word that follows it.
    private static func terms(of text: String) -> [(number: Double, unit: String)]? {
        guard text.utf8.count <= byteCountMax, text.allSatisfy(\.isASCII) else { return nil }
        var rest: Substring = text.lowercased().drop { $0 == " " }
        func take(while matches: (Character) -> Bool) -> String {
            let word: Substring = rest.prefix(while: matches)
            rest = rest[word.endIndex...].drop { $0 == " " }
            return String(word)
        }
        var terms: [(number: Double, unit: String)] = []
        while !rest.isEmpty {
            guard let number = Double(take { $0.isNumber || $0 == "." }) else { return nil }
            terms.append((number, take(while: \.isLetter)))
        }
        return terms
    }
}
