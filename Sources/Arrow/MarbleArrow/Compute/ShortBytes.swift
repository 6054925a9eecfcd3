/// Parts of texts as numbers, which are compared faster than bytes.
package enum ShortBytes {
    /// The first eight bytes as a number that is in the order of the texts; zeroes stand for what a
    /// shorter one lacks.
    @inlinable
    @inline(__always)
    package static func prefix(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
        if bytes.count >= 8 { return UInt64(bigEndian: bytes.loadUnaligned(as: UInt64.self)) }
        var prefix: UInt64 = 0
        for byte in bytes { prefix = prefix << 8 | UInt64(byte) }
        return bytes.isEmpty ? 0 : prefix << UInt64(64 &- 8 &* bytes.count)
    }

    /// The same of a text behind which there are other bytes, at least eight together.
    @inlinable
    @inline(__always)
    package static func prefix(_ base: UnsafeRawPointer, count: Int) -> UInt64 {
        let eight = UInt64(bigEndian: base.loadUnaligned(as: UInt64.self))
        return count >= 8 ? eight : eight & ~(UInt64.max &>> UInt64(count &* 8))
    }

    /// A hash of all bytes.
    @inlinable
    @inline(__always)
    package static func hash(_ bytes: UnsafeRawBufferPointer, prefix: UInt64, seed: UInt64)
        -> UInt64
    {
        var hash = HashMix.mix(prefix, seed ^ UInt64(truncatingIfNeeded: bytes.count))
        var offset = 8
        while offset < bytes.count {
            // The last eight bytes may overlap with those before.
            let start = min(offset, bytes.count &- 8)
            hash = HashMix.mix(hash, bytes.loadUnaligned(fromByteOffset: start, as: UInt64.self))
            offset &+= 8
        }
        return hash
    }
}
