/// Replaces the escape strings and names of types that DuckDB would misread or reject.
enum PostgresSpellings {
    private static let aliases: [String: String] = ["JSONB": "JSON", "VARBIT": "BIT"]
    private static let controls: [Unicode.Scalar: UInt8] = [
        "b": 8, "t": 9, "n": 10, "f": 12, "r": 13,
    ]

    static func replacingEscapes(in text: SQLTokens) -> SQLTokens {
        guard !text.isUnbalanced else { return text }
        var replacements: [SQLTokens.Replacement] = []
        for position in text.tokens.indices {
            guard text.isSpelled(position, "E"), text.isAdjacent(position + 1),
                case let literal = text.text(position + 1..<position + 2),
                literal.utf8.first == 0x27,
                let new = unescaped(literal)?.sqlText
            else { continue }
            replacements.append((position..<position + 2, " " + new))
        }
        return text.replacing(replacements)
    }

    /// SQLAlchemy inserts rows by `SELECT p0::NUMERIC FROM (VALUES …) AS imp_sen`, whose casts must not round them.
    ///
    /// Only its alias proves that the casts repeat the types of the target's columns. In another statement, they can change the result.
    static func wideningInsertCasts(in text: SQLTokens) -> SQLTokens {
        guard text.isWord(0, "INSERT"), let from = text.first(["FROM"]),
            text.isSymbol(from + 1, "("),
            let close = text.closing(from + 1), text.areWords(close + 1, ["AS", "IMP_SEN"])
        else { return text }
        return text.replacing(
            (0..<from).compactMap { type in
                guard text.isSymbol(type - 1, ":"), text.isSymbol(type - 2, ":"),
                    !text.isSymbol(type + 1, "(")
                else { return nil }
                return text.isWord(type, "NUMERIC", "DECIMAL") && !text.isSymbol(type + 1, "[")
                    ? (type - 2..<type + 1, "") : nil
            })
    }

    static func mayHaveAliases(_ text: SQLTokens) -> Bool {
        text.tokens.indices.contains {
            text.isIdentifier($0) && aliases[typeName(at: $0, in: text)] != nil
        }
    }

    static func replacingAliases(in text: SQLTokens) -> SQLTokens {
        text.replacing(
            SQLTypeReferences(text).references.compactMap { range, _ in
                guard range.count == 1 || typeName(at: range.lowerBound, in: text) == "PG_CATALOG"
                else { return nil }
                return aliases[typeName(at: range.upperBound - 1, in: text)].map {
                    (range, text.spaced($0, at: range))
                }
            })
    }

    static func typeName(at position: Int, in text: SQLTokens) -> String {
        text.word(position) ?? text.name(position)?.uppercased() ?? ""
    }

    /// The content of an escape string; nil if it is no valid text.
    private static func unescaped(_ literal: String) -> String? {
        var (rest, bytes) = (Array(literal.utf8).dropFirst().dropLast(), [UInt8]())
        func number(radix: Int, digitCounts: ClosedRange<Int>) -> Int? {
            let digits = rest.prefix(digitCounts.upperBound)
                .map { Character(Unicode.Scalar($0)).hexDigitValue ?? radix }.prefix { $0 < radix }
            guard digitCounts.contains(digits.count) else { return nil }
            rest.removeFirst(digits.count)
            return digits.reduce(0) { $0 * radix + $1 }
        }
        while let byte = rest.popFirst() {
            guard byte == 0x5C else {
                if byte == 0x27 { _ = rest.popFirst() }
                bytes.append(byte)
                continue
            }
            if let octal = number(radix: 8, digitCounts: 1...3) {
                bytes.append(UInt8(truncatingIfNeeded: octal))
                continue
            }
            guard let escape = rest.popFirst() else { return nil }
            switch Unicode.Scalar(escape) {
            case "x":
                bytes.append(number(radix: 16, digitCounts: 1...2).map { UInt8($0) } ?? escape)
            case "u", "U":
                guard var code = number(radix: 16, digitCounts: escape == 0x75 ? 4...4 : 8...8)
                else { return nil }
                if code >> 10 == 0x36, rest.starts(with: "\\u".utf8) {
                    rest.removeFirst(2)
                    guard let low = number(radix: 16, digitCounts: 4...4), low >> 10 == 0x37 else {
                        return nil
                    }
                    code = 0x10000 + (code & 0x3FF) << 10 + low & 0x3FF
                }
                guard let scalar = Unicode.Scalar(UInt32(code)) else { return nil }
                bytes += scalar.utf8
            case let other: bytes.append(controls[other] ?? escape)
            }
        }
        return bytes.contains(0) ? nil : String(validating: bytes, as: UTF8.self)
    }
}

extension SQLTokens {
    /// Whether a token directly follows the one before it.
    func isAdjacent(_ position: Int) -> Bool {
        position > 0 && position < tokens.count
            && tokens[position - 1].range.upperBound == tokens[position].range.lowerBound
    }

    /// A replacement with the spaces that keep it apart from the words around it.
    func spaced(_ new: String, at range: Range<Int>) -> String {
        let (start, end) = (range.lowerBound, range.upperBound)
        return (isAdjacent(start) && word(start - 1) != nil ? " " : "") + new
            + (isAdjacent(end) && word(end) != nil ? " " : "")
    }
}
