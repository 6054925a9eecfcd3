/// Finds characters of which some may be any: all places at which they could begin are followed at once,
/// as bits of a number ("shift-and"), so that a text is read only once.
struct CharacterSearch: Sendable {
    private let characterCount: Int
    private let wordCount: Int
    /// For each set of places that a character can stand at, one bit a place. The first set has those
    /// where any may.
    private let places: [UInt64]
    /// Which set is that of an ASCII character.
    private let ascii: [Int32]
    /// The sets of other characters, ascending.
    private let others: [(scalar: UInt32, set: Int32)]

    init(_ characters: [PatternCharacter]) {
        characterCount = characters.count
        let wordCount = (characters.count + 63) / 64
        self.wordCount = wordCount
        var sets: [UInt32: Int32] = [:]
        var places = [UInt64](repeating: 0, count: wordCount)
        for (index, character) in characters.enumerated() where character == .any {
            places[index / 64] |= 1 << UInt64(index % 64)
        }
        let anywhere = places
        for (index, character) in characters.enumerated() {
            guard case .one(let scalar) = character else { continue }
            let set = sets[scalar.value] ?? Int32(places.count / wordCount)
            if sets.updateValue(set, forKey: scalar.value) == nil { places += anywhere }
            places[Int(set) * wordCount + index / 64] |= 1 << UInt64(index % 64)
        }
        self.places = places
        ascii = (0..<128).map { sets[$0] ?? 0 }
        others = sets.filter { $0.key >= 128 }.map { ($0.key, $0.value) }
            .sorted { $0.scalar < $1.scalar }
    }

    /// Where the characters end the first time that they stand at a position or behind it, else nil.
    func firstEnd(in text: UnsafeRawBufferPointer, from start: Int) -> Int? {
        if wordCount == 1 { return firstEndOfFew(in: text, from: start) }
        return withUnsafeTemporaryAllocation(of: UInt64.self, capacity: wordCount) { found in
            // Bit i: the last characters read were the first i + 1 of the part.
            found.initialize(repeating: 0)
            var position = start
            while position < text.count {
                let set = set(of: UTF8Text.scalar(in: text, at: &position)) * wordCount
                var carry: UInt64 = 1
                for word in 0..<wordCount {
                    let next = found[word] >> 63
                    found[word] = (found[word] << 1 | carry) & places[set + word]
                    carry = next
                }
                let last = characterCount - 1
                if found[last / 64] >> UInt64(last % 64) & 1 != 0 { return position }
            }
            return nil
        }
    }

    /// The same for up to 64 characters.
    private func firstEndOfFew(in text: UnsafeRawBufferPointer, from start: Int) -> Int? {
        let last: UInt64 = 1 << UInt64(characterCount - 1)
        return places.withUnsafeBufferPointer { places in
            ascii.withUnsafeBufferPointer { ascii in
                var found: UInt64 = 0
                var position = start
                while position < text.count {
                    let scalar = UTF8Text.scalar(in: text, at: &position)
                    let set = scalar < 128 ? Int(ascii[Int(scalar)]) : set(of: scalar)
                    found = (found &<< 1 | 1) & places[set]
                    if found & last != 0 { return position }
                }
                return nil
            }
        }
    }

    private func set(of scalar: UInt32) -> Int {
        if scalar < 128 { return Int(ascii[Int(scalar)]) }
        let position = others.firstPosition { $0.scalar >= scalar }
        return position < others.count && others[position].scalar == scalar
            ? Int(others[position].set) : 0
    }
}
