/// Where DuckDB has found an error in the text that it ran, which may be a rewrite of the client's statement.
///
/// Rewrites copy the client's expressions unchanged. The place therefore corresponds to the occurrence of the same span in the
/// client's text that has the most similar surroundings, and no rewrite needs to track offsets.
package struct SQLErrorPlace: Error, Codable {
    /// Whether evaluating an expression has failed. The offset then refers to its own text, which may be that of a view or default.
    package var isOfEvaluation: Bool = false
    private let offset: Int
    /// The bytes before the offset, nearest first, and those from the offset on.
    private let before: [UInt8]
    private let after: [UInt8]
    /// How many of the latter the error is about.
    private let length: Int

    /// How many bytes are compared, and how many characters are shown, on each side.
    private static let reach: Int = 60

    /// Nil if the offset is outside the text. Without a length, the place is one word or symbol.
    package init?(offset: Int, length: Int?, in sql: String) {
        guard (0..<sql.utf8.count).contains(offset) else { return nil }
        self.offset = offset
        before = sql.utf8.prefix(offset).suffix(Self.reach).reversed()
        after = Array(sql.utf8.dropFirst(offset).prefix(Self.reach))
        self.length = min(max(length ?? after.prefix(while: Self.isInWord).count, 1), after.count)
    }

    package func isAt(_ text: String) -> Bool { after.starts(with: text.utf8.prefix(Self.reach)) }

    /// The client's line with marks under the place, in DuckDB's format; nil if the client hasn't written it, or it is ambiguous.
    package func excerpt(of written: String) -> String? {
        let bytes = Array(written.utf8)
        guard let start = origin(in: bytes) else { return nil }
        let preceding = String(decoding: bytes[..<start], as: UTF8.self)
        let head =
            preceding.suffix(Self.reach + 1).split(
                omittingEmptySubsequences: false, whereSeparator: \.isNewline
            ).last ?? ""
        let line = preceding.count(where: \.isNewline) + 1
        let tail = String(decoding: bytes[start...], as: UTF8.self).prefix(Self.reach + 1).prefix {
            !$0.isNewline
        }
        let left =
            "LINE \(line): \(head.count > Self.reach ? "..." : "")\(head.suffix(Self.reach))"
        let marked = String(decoding: tail.utf8.prefix(length), as: UTF8.self)
        return "\(left)\(tail.prefix(Self.reach))\(tail.count > Self.reach ? "..." : "")\n"
            + Self.underline(left, with: " ") + Self.underline(marked, with: "^")
    }

    private func origin(in text: [UInt8]) -> Int? {
        func splitsWord(_ position: Int) -> Bool {
            position > 0 && position < text.count
                && text[position - 1...position].allSatisfy(Self.isInWord)
        }
        // A lone symbol or number may be one of ours, unless its surroundings agree too.
        var best: (start: Int?, score: Int) = (nil, after.first ?? 0 < UInt8(ascii: "A") ? 2 : 0)
        for start in text.indices where text[start] == after.first {
            let ahead = zip(text[start...], after).prefix(while: ==).count
            guard ahead >= length else { continue }
            let score = ahead + zip(text[..<start].reversed(), before).prefix(while: ==).count
            if start == offset, score == before.count + after.count { return start }
            guard score >= best.score, !splitsWord(start),
                length == Self.reach || !splitsWord(start + length)
            else { continue }
            best = (score > best.score ? start : nil, score)
        }
        return best.start
    }

    private static func isInWord(_ byte: UInt8) -> Bool {
        let character = Character(Unicode.Scalar(byte))
        return !character.isASCII || character.isLetter || character.isNumber || character == "_"
    }

    /// As many marks as a terminal needs columns for a text. East Asian characters and emoji take two.
    private static func underline(_ text: String, with mark: String) -> String {
        text.map { character in
            switch character.unicodeScalars.first?.value ?? 0 {
            case 0x09 where mark == " ": "\t"
            case 0x2E80...0xD7A3, 0xFF01...0xFF60, 0x1F300...0x3FFFF: mark + mark
            default: mark
            }
        }.joined()
    }
}
