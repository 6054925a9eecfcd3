/// Rules out that a text has one of some words, in any case, without tokenizing it or allocating memory.
package struct WordFilter: Sendable {
    private let hashes: Set<UInt64>

    package init(_ words: some Sequence<String>) {
        hashes = Set(words.map(Self.hash))
    }

    /// - Parameter other: one more word.
    package func mayOccur(in text: String, or other: String = "") -> Bool {
        let other = Self.hash(other)
        return Self.hasWord(text) { $0 == other || hashes.contains($0) }
    }

    /// The hash of a text's first word.
    private static func hash(_ text: String) -> UInt64 {
        var first: UInt64 = 0
        _ = hasWord(text) {
            first = $0
            return true
        }
        return first
    }

    private static func hasWord(_ text: String, where matches: (UInt64) -> Bool) -> Bool {
        var hash: UInt64 = 0
        for byte in text.utf8 {
            if (byte | 0x20) &- UInt8(ascii: "a") < 26 || byte == UInt8(ascii: "_") || byte > 0x7F {
                hash = hash &* 131 &+ UInt64(byte | 0x20)
            } else if hash != 0 {
                if matches(hash) { return true }
                hash = 0
            }
        }
        return hash != 0 && matches(hash)
    }
}
