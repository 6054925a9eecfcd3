internal import CMarbleCRC

/// CRC32C (Castagnoli), by the processor's instructions where it has them.
package enum CRC32C {
    /// - Parameter seed: 0, or the checksum of the bytes before these.
    @inline(__always)
    package static func checksum(_ bytes: UnsafeRawBufferPointer, continuing seed: UInt32 = 0)
        -> UInt32
    {
        marble_crc32c(seed, bytes.baseAddress, bytes.count)
    }

    @inline(__always)
    package static func checksum(
        _ start: UnsafeRawPointer, byteCount: Int, continuing seed: UInt32 = 0
    ) -> UInt32 {
        marble_crc32c(seed, start, byteCount)
    }

    /// Whether some whole blocks match their checksums: block `n`, continued from `sums[n]`, must give `sums[n + 1]`.
    package static func blocksMatch(
        _ blocks: [UInt32], of bytes: UnsafeRawBufferPointer, blockByteCount: Int, sums: [UInt32]
    ) -> Bool {
        precondition(blockByteCount.isMultiple(of: 64), "a block consists of cache lines")
        let blockCount = min(bytes.count / blockByteCount, sums.count - 1)
        precondition(blocks.allSatisfy { $0 < blockCount }, "the blocks are within the bytes")
        return marble_crc32c_blocks_match(
            bytes.baseAddress, blockByteCount, sums, blocks, blocks.count)
    }

    /// The checksum of a number's eight bytes, little-endian.
    package static func checksum(of number: UInt64, continuing seed: UInt32 = 0) -> UInt32 {
        var bytes = number.littleEndian
        return withUnsafeBytes(of: &bytes) { checksum($0, continuing: seed) }
    }

    /// The checksum of a number's four bytes, little-endian.
    @inline(__always)
    package static func checksum(of number: UInt32, continuing seed: UInt32) -> UInt32 {
        var bytes = number.littleEndian
        return marble_crc32c(seed, &bytes, 4)
    }
}
