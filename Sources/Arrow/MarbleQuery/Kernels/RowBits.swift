import MarbleArrow

/// Some of the rows of a batch: one bit a row, 64 a word.
struct RowBits: Sendable {
    private(set) var words: [UInt64]
    let rowCount: Int

    /// All rows of a batch.
    init(all rowCount: Int) {
        self.rowCount = rowCount
        words = [UInt64](repeating: .max, count: (rowCount + 63) / 64)
        // Bits behind the last row are never set: so no kernel looks at what isn't there.
        if rowCount & 63 != 0 { words[words.count - 1] = 1 << UInt64(rowCount & 63) - 1 }
    }

    /// None of as many rows.
    init(noneOf other: RowBits) {
        rowCount = other.rowCount
        words = [UInt64](repeating: 0, count: other.words.count)
    }

    /// How many rows there are.
    var count: Int {
        words.reduce(0) { $0 + $1.nonzeroBitCount }
    }

    /// The first row; nil if there is none.
    var first: Int? {
        words.firstIndex { $0 != 0 }.map { $0 << 6 + words[$0].trailingZeroBitCount }
    }

    @inline(__always)
    func forEach(_ body: (Int) -> Void) {
        for (index, word) in words.enumerated() {
            var open = word
            while open != 0 {
                body(index << 6 &+ open.trailingZeroBitCount)
                open &= open &- 1
            }
        }
    }

    /// Changes each word that has rows.
    @inline(__always)
    mutating func update(_ body: (_ word: UInt64, _ index: Int) -> UInt64) {
        words.withUnsafeMutableBufferPointer { words in
            for index in words.indices where words[index] != 0 {
                words[index] = body(words[index], index)
            }
        }
    }

    mutating func removeAll() {
        update { _, _ in 0 }
    }

    mutating func remove(_ other: RowBits) {
        other.words.withUnsafeBufferPointer { others in
            update { word, index in word & ~others[index] }
        }
    }

    mutating func keep(_ other: RowBits) {
        other.words.withUnsafeBufferPointer { others in
            update { word, index in word & others[index] }
        }
    }

    /// Adds rows of the same batch.
    mutating func insert(_ other: RowBits) {
        for index in words.indices { words[index] |= other.words[index] }
    }

    /// Keeps the rows that are set in a bitmap of Arrow's, or those that aren't.
    mutating func keep(_ bitmap: BitmapReader, set: Bool) {
        let flip: UInt64 = set ? 0 : .max
        update { word, index in word & (bitmap.word(index) ^ flip) }
    }

    /// Keeps the rows for which a predicate says `outcome`.
    mutating func keep<Predicate: RowPredicate>(_ predicate: Predicate, matching outcome: Bool) {
        let rowCount = rowCount
        let flip: UInt64 = outcome ? 0 : .max
        withUnsafeTemporaryAllocation(byteCount: 64, alignment: 16) { scratch in
            guard let flags = scratch.baseAddress else { return }
            update { word, index in
                let first = index << 6
                guard Predicate.isCheap && rowCount &- first >= 64 else {
                    return Self.rows(word, from: first, predicate, outcome)
                }
                // The compiler makes vector instructions of these loops.
                for bit in 0..<64 {
                    flags.storeBytes(
                        of: predicate.matches(first &+ bit) ? 1 : 0, toByteOffset: bit,
                        as: UInt8.self)
                }
                return word & (Self.packed(flags) ^ flip)
            }
        }
    }

    /// Those of a word's rows for which a predicate says `outcome`, looked at one by one.
    @inline(__always)
    private static func rows(
        _ word: UInt64, from first: Int, _ predicate: some RowPredicate, _ outcome: Bool
    ) -> UInt64 {
        var open = word
        var kept = word
        while open != 0 {
            let bit = open.trailingZeroBitCount
            // No branch: which rows match can't be foretold.
            let isLeftOut: UInt64 = predicate.matches(first &+ bit) == outcome ? 0 : 1
            kept ^= isLeftOut &<< UInt64(bit)
            open &= open &- 1
        }
        return kept
    }

    /// The bits of 64 bytes that are 0 or 1.
    @inline(__always)
    private static func packed(_ flags: UnsafeMutableRawPointer) -> UInt64 {
        var word: UInt64 = 0
        for byte in 0..<8 {
            let eight = UInt64(
                littleEndian: flags.load(fromByteOffset: byte * 8, as: UInt64.self))
            // The product's upper byte has bit 0 of byte i at bit i.
            word |= ((eight &* 0x0102_0408_1020_4080) &>> 56) &<< UInt64(byte * 8)
        }
        return word
    }
}

/// Something that is true or false for each row of a batch.
protocol RowPredicate {
    /// Whether looking at a row that nobody asked for costs less than to leave it out.
    static var isCheap: Bool { get }

    func matches(_ row: Int) -> Bool
}

/// Reads an Arrow bitmap 64 bits at a time, from any bit on.
struct BitmapReader {
    private let bytes: UnsafeRawBufferPointer
    private let offset: Int

    /// Whoever calls it keeps the bytes alive.
    init(_ bytes: UnsafeRawBufferPointer, offset: Int) {
        self.bytes = bytes
        self.offset = offset
    }

    /// The bits of the rows from `64 * index` on; zero where there are none.
    @inline(__always)
    func word(_ index: Int) -> UInt64 {
        let bit = offset &+ index << 6
        let (byte, shift) = (bit >> 3, UInt64(bit & 7))
        guard byte &+ 9 <= bytes.count else { return lastWord(byte, shift) }
        let low = UInt64(
            littleEndian: bytes.loadUnaligned(fromByteOffset: byte, as: UInt64.self))
        let next = UInt64(bytes[byte &+ 8])
        // Shifts by 64 give zero.
        return low >> shift | next << (64 - shift)
    }

    @inline(never)
    private func lastWord(_ byte: Int, _ shift: UInt64) -> UInt64 {
        var word: UInt64 = 0
        for distance in 0..<9 where byte + distance < bytes.count {
            let bits = UInt64(bytes[byte + distance])
            word |= distance == 0 ? bits >> shift : bits << (UInt64(distance * 8) - shift)
        }
        return word
    }
}
