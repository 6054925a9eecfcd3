/// A statement with edits. All text outside the edits stays as it was written.
struct Draft {
    let tokens: Tokens
    /// These are keyed by their first tokens. An edit hides the earlier ones that it covers.
    private var replacements: [Int: (end: Int, text: String)] = [:]
    /// Each text precedes the token that is its key, and belongs only to ranges that begin earlier.
    private var insertions: [Int: String] = [:]

    init(_ tokens: Tokens) { self.tokens = tokens }

    var isEdited: Bool { !replacements.isEmpty || !insertions.isEmpty }

    func isReplaced(_ position: Int) -> Bool { replacements[position] != nil }

    mutating func replace(_ range: Range<Int>, with text: String) {
        assert(!range.isEmpty, "an insertion is no replacement")
        replacements[range.lowerBound] = (range.upperBound, text)
    }

    mutating func replace(_ position: Int, with text: String) {
        replace(position..<position + 1, with: text)
    }

    mutating func insert(_ text: String, before position: Int) {
        insertions[position, default: ""] += text
    }

    func text(_ range: Range<Int>) -> String {
        var bytes: [UInt8] = []
        var position: Int = range.lowerBound
        var offset: Int = Int(tokens[position].start)
        while position < range.upperBound {
            let token: Tokens.Token = tokens[position]
            if position > range.lowerBound, let inserted = insertions[position] {
                bytes += inserted.utf8
                if offset == token.start, token.kind == .word { bytes.append(0x20) }
            }
            bytes += tokens.bytes[offset..<Int(token.start)]
            if let (end, text) = replacements[position] {
                if Self.wouldJoin(bytes.last, text.utf8.first) { bytes.append(0x20) }
                bytes += text.utf8
                (position, offset) = (end, Int(tokens[end - 1].end))
                if position < range.upperBound, offset < tokens.bytes.count,
                    Self.wouldJoin(bytes.last, tokens.bytes[offset])
                {
                    bytes.append(0x20)
                }
            } else {
                bytes += tokens.bytes[Int(token.start)..<Int(token.end)]
                (position, offset) = (position + 1, Int(token.end))
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Whether two bytes could be read as parts of one token.
    private static func wouldJoin(_ left: UInt8?, _ right: UInt8?) -> Bool {
        guard let left, let right else { return false }
        return !" (),.[]".utf8.contains { $0 == left || $0 == right }
    }
}
