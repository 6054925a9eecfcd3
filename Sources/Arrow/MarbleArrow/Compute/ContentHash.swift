/// Identifies a file by its content: XXH64 of each block, seeded with the result of the previous one.
///
/// The hash is part of import sessions, which clusters store: it must never change. It is not cryptographic.
/// Source: Y. Collet, "xxHash fast digest algorithm", 0.2.0.
package struct ContentHash {
    /// The hash of the blocks so far.
    package private(set) var value: UInt64 = 0

    private static let prime1: UInt64 = 0x9E37_79B1_85EB_CA87
    private static let prime2: UInt64 = 0xC2B2_AE3D_27D4_EB4F
    private static let prime3: UInt64 = 0x1656_67B1_9E37_79F9
    private static let prime4: UInt64 = 0x85EB_CA77_C2B2_AE63
    private static let prime5: UInt64 = 0x27D4_EB2F_1656_67C5

    /// Creates the hash of no blocks.
    package init() {}

    /// Adds the next block.
    package mutating func add(_ bytes: UnsafeRawBufferPointer) {
        @inline(__always) func word(_ position: Int) -> UInt64 {
            bytes.loadUnaligned(fromByteOffset: position, as: UInt64.self).littleEndian
        }
        var position = 0
        var hash = value &+ Self.prime5
        if bytes.count >= 32 {
            var a = value &+ Self.prime1 &+ Self.prime2
            var b = value &+ Self.prime2
            var c = value
            var d = value &- Self.prime1
            while position &+ 32 <= bytes.count {
                a = Self.round(a, word(position))
                b = Self.round(b, word(position &+ 8))
                c = Self.round(c, word(position &+ 16))
                d = Self.round(d, word(position &+ 24))
                position &+= 32
            }
            hash = a.rotated(1) &+ b.rotated(7) &+ c.rotated(12) &+ d.rotated(18)
            for lane in [a, b, c, d] {
                hash = (hash ^ Self.round(0, lane)) &* Self.prime1 &+ Self.prime4
            }
        }
        hash &+= UInt64(bytes.count)
        while position + 8 <= bytes.count {
            hash = (hash ^ Self.round(0, word(position))).rotated(27) &* Self.prime1 &+ Self.prime4
            position += 8
        }
        if position + 4 <= bytes.count {
            let half = bytes.loadUnaligned(fromByteOffset: position, as: UInt32.self).littleEndian
            hash = (hash ^ (UInt64(half) &* Self.prime1)).rotated(23) &* Self.prime2 &+ Self.prime3
            position += 4
        }
        while position < bytes.count {
            hash = (hash ^ (UInt64(bytes[position]) &* Self.prime5)).rotated(11) &* Self.prime1
            position += 1
        }
        hash = (hash ^ (hash >> 33)) &* Self.prime2
        hash = (hash ^ (hash >> 29)) &* Self.prime3
        value = hash ^ (hash >> 32)
    }

    @inline(__always)
    private static func round(_ lane: UInt64, _ word: UInt64) -> UInt64 {
        (lane &+ word &* prime2).rotated(31) &* prime1
    }
}

extension String {
    /// A hash that is the same in every process and version.
    package var fingerprint: UInt64 {
        var (text, hash) = (self, ContentHash())
        text.withUTF8 { hash.add(UnsafeRawBufferPointer($0)) }
        return hash.value
    }
}

extension UInt64 {
    @inline(__always)
    fileprivate func rotated(_ count: UInt64) -> UInt64 { self &<< count | self &>> (64 &- count) }
}
