internal import CMarbleArrowData
package import MarbleArrow

/// Tells for most keys that a file doesn't have them: a split block Bloom filter, as the Parquet format
/// specifies it ("Bloom Filter"), with 10 bits a key, which about one of 80 other keys passes.
package struct KeyFilter: Sendable {
    package typealias Block = SIMD8<UInt32>

    static let blockByteCount = 32
    /// Computed, so that they are constants in the loops that use them.
    @inline(__always)
    private static var salts: Block {
        Block(
            0x47B6_137B, 0x4497_4D91, 0x8824_AD5B, 0xA2B7_289D, 0x7054_95C7, 0x2DF1_424B,
            0x9EFC_4947, 0x5C6B_FB31)
    }

    private let bytes: ArrowBuffer
    private let blockCount: Int

    /// - Parameter bytes: what `KeyFilterBuilder.bytes` returned. Without any, every key passes.
    package init(_ bytes: ArrowBuffer) {
        self.bytes = bytes
        blockCount = bytes.count / Self.blockByteCount
    }

    var byteCount: Int { bytes.count }

    @inline(__always)
    package func mayContain(_ hash: UInt64) -> Bool {
        blockCount == 0 || bytes.withUnsafeBytes { mayContain(hash, in: $0) }
    }

    @inline(__always)
    private func mayContain(_ hash: UInt64, in blocks: UnsafeRawBufferPointer) -> Bool {
        let offset = Self.position(hash, blockCount: blockCount) * Self.blockByteCount
        // In which word a key that isn't there misses its bit can't be guessed, but nearly always it is one of the first four.
        var missing: UInt32 = 0
        for word in 0..<8 {
            let bits = blocks.loadUnaligned(fromByteOffset: offset &+ word &* 4, as: UInt32.self)
            missing |= ~UInt32(littleEndian: bits) & Self.bit(hash, word)
            if word == 3, missing != 0 { return false }
        }
        return missing == 0
    }

    /// Removes the positions whose hashes don't pass.
    ///
    /// The filters of a large table exceed the processor's cache, so blocks are requested long before they are tested.
    func removeAbsent(from positions: inout [Int], hashes: [UInt64]) {
        guard blockCount > 0 else { return }
        let distance = 16
        var passedCount = 0
        bytes.withUnsafeBytes { bytes in
            guard let blocks = bytes.baseAddress else { return }
            positions.withUnsafeMutableBufferPointer { positions in
                for ahead in 0..<positions.count + distance {
                    if ahead < positions.count {
                        let block = Self.position(hashes[positions[ahead]], blockCount: blockCount)
                        marble_fetch_early(blocks + block &* Self.blockByteCount)
                        // The file doesn't align blocks with cache lines.
                        marble_fetch_early(blocks + (block &+ 1) &* Self.blockByteCount - 1)
                    }
                    guard ahead >= distance else { continue }
                    let position = positions[ahead &- distance]
                    positions[passedCount] = position
                    passedCount &+= mayContain(hashes[position], in: bytes) ? 1 : 0
                }
            }
        }
        positions.removeLast(positions.count - passedCount)
    }

    /// Computes the checksums for `isIntact`, one for two blocks. The caller must then verify the filter.
    func blockChecksums() -> BlockChecksums {
        var sum: UInt32 = 0
        return BlockChecksums(bytes, blockByteCount: 2 * Self.blockByteCount, continuing: &sum)
    }

    /// Whether the blocks of some hashes are unchanged. A flipped bit would hide a key.
    func isIntact(at positions: [Int], hashes: [UInt64], by checksums: BlockChecksums) -> Bool {
        // A scattered block takes about as long as eight consecutive ones.
        guard positions.count < blockCount / 8 else { return checksums.isIntact }
        func offset(_ number: Int) -> Int {
            Self.position(hashes[positions[number]], blockCount: blockCount) * Self.blockByteCount
        }
        let distance = 16
        for ahead in 0..<positions.count + distance {
            if ahead < positions.count { checksums.prefetch(at: offset(ahead)) }
            guard ahead >= distance else { continue }
            let start = offset(ahead - distance)
            if !checksums.isIntact(from: start, to: start + Self.blockByteCount) { return false }
        }
        return true
    }

    @inline(__always)
    fileprivate static func position(_ hash: UInt64, blockCount: Int) -> Int {
        Int(((hash >> 32) &* UInt64(blockCount)) >> 32)
    }

    /// The bit that a key sets in a word of its block.
    @inline(__always)
    fileprivate static func bit(_ hash: UInt64, _ word: Int) -> UInt32 {
        1 &<< ((UInt32(truncatingIfNeeded: hash) &* salts[word]) >> 27)
    }
}

/// Gathers keys' hashes into a filter.
package struct KeyFilterBuilder {
    private static let bitsPerKey = 10
    private var blocks: [KeyFilter.Block]

    package init(keyCount: Int) {
        let bitCount = KeyFilter.blockByteCount * 8
        let blockCount = (keyCount * Self.bitsPerKey + bitCount - 1) / bitCount
        blocks = [KeyFilter.Block](repeating: .zero, count: max(blockCount, 1))
    }

    @inline(__always)
    package mutating func insert(_ hash: UInt64) {
        let position = KeyFilter.position(hash, blockCount: blocks.count)
        for word in 0..<8 { blocks[position][word] |= KeyFilter.bit(hash, word).littleEndian }
    }

    package var bytes: [UInt8] { blocks.withUnsafeBytes { [UInt8]($0) } }
}
