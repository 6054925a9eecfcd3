internal import CMarbleLZ4
import MarbleArrow

/// A buffer of an encoded file: its bytes, or an LZ4 frame of small independent blocks.
///
/// Any Arrow reader decompresses the frame as a whole. The table that follows the frame locates the blocks, so that reading a
/// row decompresses one block.
struct StoredBuffer: Sendable {
    /// The size after decompression.
    let byteCount: Int
    /// Compressed if it is shorter than `byteCount`.
    let stored: ArrowBuffer

    private static let blockByteCount: Int = 8192
    /// The magic number, "independent blocks of at most 64 KiB without checksums", and the checksum of that descriptor.
    private static let frameHeader: [UInt8] = [0x04, 0x22, 0x4D, 0x18, 0x60, 0x40, 0x82]
    /// Set in the size of a block that is stored uncompressed.
    private static let uncompressedFlag: UInt32 = 1 << 31
    /// An LZ4 match grows by at most this many bytes per input byte.
    private static let expansionMax: Int = 255
    private static let compressedByteCounts: Range<Int> = 1024..<1 << 31
    private static let sampleByteCount: Int = 4096
    /// A block of at most this size consists of long runs, and is always decompressed whole. LZ4's partial decompression copies its last
    /// run byte by byte, which takes twenty times as long for a constant column.
    private static let repetitiveByteCountMax: Int = 256

    init(_ bytes: ArrowBuffer) {
        byteCount = bytes.count
        stored = bytes
    }

    /// Throws `malformed` if the stored bytes cannot hold that many.
    init(stored: ArrowBuffer, byteCount: Int) throws(ArrowError) {
        self.byteCount = byteCount
        self.stored = stored
        guard byteCount >= stored.count, byteCount / Self.expansionMax <= stored.count,
            trailerByteCount <= stored.count
        else { throw .corruptEncoding }
    }

    var isCompressed: Bool { stored.count != byteCount }

    /// The size of the table of blocks.
    var trailerByteCount: Int { isCompressed ? Self.blockCount(byteCount) * 4 : 0 }

    private static func blockCount(_ byteCount: Int) -> Int {
        (byteCount + blockByteCount - 1) / blockByteCount
    }

    // MARK: Compressing

    /// Compresses the bytes of some values, if the saving pays for decompressing them in every scan.
    ///
    /// LZ4 takes about as long per value whatever a value's size, so it must save 5 bytes per value and a quarter of the buffer.
    /// Seven eighths are always enough: such a buffer consists of long matches, which are copied at the speed of memory.
    init(compressing bytes: ArrowBuffer, valueCount: Int) {
        let saving: Int = min(max(bytes.count / 4, valueCount * 5), bytes.count / 8 * 7)
        let frame: ArrowBuffer? =
            Self.compressedByteCounts.contains(bytes.count)
            ? bytes.withBase { Self.frame($0, bytes.count, byteCountMax: bytes.count - saving) }
            : nil
        byteCount = bytes.count
        stored = frame ?? bytes
    }

    /// Nil if the frame and its table would exceed the limit, or a sample suggests that they would.
    private static func frame(_ source: UnsafeRawPointer, _ byteCount: Int, byteCountMax: Int)
        -> ArrowBuffer?
    {
        if byteCount > 2 * sampleByteCount {
            // Blocks are larger than the sample, and compress somewhat better.
            let limit: Int = sampleByteCount * byteCountMax / byteCount * 9 / 8
            let fits: Bool = withUnsafeTemporaryAllocation(byteCount: limit, alignment: 1) {
                compress(source + byteCount / 2, sampleByteCount, into: $0.baseAddress, limit) > 0
            }
            guard fits else { return nil }
        }
        let blockCount: Int = blockCount(byteCount)
        // The end mark and the table follow the blocks.
        let end: Int = byteCountMax - 4 - blockCount * 4
        guard end > frameHeader.count else { return nil }
        let target = RawMemory(byteCount: byteCountMax)
        target.base.copyMemory(from: frameHeader, byteCount: frameHeader.count)
        var position: Int = frameHeader.count
        var starts: [UInt32] = []
        for start in stride(from: 0, to: byteCount, by: blockByteCount) {
            let count: Int = min(blockByteCount, byteCount - start)
            let (content, room) = (target.base + position + 4, end - position - 4)
            guard room > 0 else { return nil }
            var size: Int = compress(source + start, count, into: content, min(room, count - 1))
            var flag: UInt32 = 0
            if size == 0 {
                guard count <= room else { return nil }
                content.copyMemory(from: source + start, byteCount: count)
                (size, flag) = (count, uncompressedFlag)
            }
            (target.base + position).store(UInt32(size) | flag, at: 0)
            starts.append(UInt32(position))
            position += 4 + size
        }
        for number in [0] + starts {
            (target.base + position).store(number, at: 0)
            position += 4
        }
        // The writer holds a file's buffers until the file is complete, so they should not keep unused memory.
        return withExtendedLifetime(target) {
            ArrowBuffer(copying: UnsafeRawBufferPointer(start: target.base, count: position))
        }
    }

    /// Returns 0 if the result exceeds the capacity.
    private static func compress(
        _ source: UnsafeRawPointer, _ byteCount: Int, into target: UnsafeMutableRawPointer?,
        _ capacity: Int
    ) -> Int {
        Int(
            LZ4_compress_default(
                source.assumingMemoryBound(to: CChar.self),
                target?.assumingMemoryBound(to: CChar.self), Int32(byteCount), Int32(capacity)))
    }

    // MARK: Reading

    /// Returns a range of the bytes: a view, unless they are compressed. Throws `malformed` if the range is out of bounds or a
    /// block is corrupt.
    func bytes(from start: Int, to end: Int) throws(ArrowError) -> ArrowBuffer {
        guard start >= 0, start <= end, end <= byteCount else { throw .corruptEncoding }
        guard isCompressed else { return stored.slice(offset: start, count: end - start) }
        let target = RawMemory(byteCount: end - start)
        var position: Int = start
        while position < end {
            let (block, skipped) = position.quotientAndRemainder(dividingBy: Self.blockByteCount)
            let count: Int = min(Self.blockByteCount - skipped, end - position)
            let next: UnsafeMutableRawPointer = target.base + (position - start)
            if skipped == 0 {
                try decompress(block, prefix: count, into: next)
            } else {
                let scratch = RawMemory(byteCount: skipped + count)
                defer { withExtendedLifetime(scratch) {} }
                try decompress(block, prefix: skipped + count, into: scratch.base)
                next.copyMemory(from: scratch.base + skipped, byteCount: count)
            }
            position += count
        }
        return target.buffer(byteCount: end - start)
    }

    /// Whether everything that `bytes(from:to:)` reads is unchanged, according to the checksums of the stored bytes.
    func isIntact(from start: Int, to end: Int, by checksums: BlockChecksums) -> Bool {
        guard isCompressed else { return checksums.isIntact(from: start, to: end) }
        guard start >= 0, start <= end, end <= byteCount else { return false }
        if start == end { return true }
        let table = stored.count - trailerByteCount
        let first = table + start / Self.blockByteCount * 4
        let next = table + Self.blockCount(end) * 4
        func position(_ entry: Int) -> Int {
            entry == stored.count
                ? table : stored.withBase { Int(($0 + entry)[0, as: UInt32.self]) }
        }
        return checksums.isIntact(from: first, to: min(next + 4, stored.count))
            && checksums.isIntact(from: position(first), to: position(next))
    }

    /// Decompresses the first bytes of a block.
    private func decompress(_ block: Int, prefix count: Int, into target: UnsafeMutableRawPointer)
        throws(ArrowError)
    {
        let frameByteCount: Int = stored.count - trailerByteCount
        let isIntact: Bool = stored.withBase { frame in
            let start = Int((frame + frameByteCount)[block, as: UInt32.self])
            guard start + 4 <= frameByteCount else { return false }
            let header: UInt32 = (frame + start)[0, as: UInt32.self]
            let (content, size) = (frame + start + 4, Int(header & ~Self.uncompressedFlag))
            guard size <= min(frameByteCount - start - 4, Self.blockByteCount) else { return false }
            if header & Self.uncompressedFlag != 0 {
                target.copyMemory(from: content, byteCount: min(size, count))
                return size >= count
            }
            let source = content.assumingMemoryBound(to: CChar.self)
            let output = target.assumingMemoryBound(to: CChar.self)
            let wholeCount: Int = min(Self.blockByteCount, byteCount - block * Self.blockByteCount)
            if count == wholeCount {
                return LZ4_decompress_safe(source, output, Int32(size), Int32(count)) == count
            }
            guard size <= Self.repetitiveByteCountMax else {
                return count
                    == LZ4_decompress_safe_partial(
                        source, output, Int32(size), Int32(count), Int32(count))
            }
            return withUnsafeTemporaryAllocation(of: CChar.self, capacity: wholeCount) { whole in
                guard let base = whole.baseAddress,
                    LZ4_decompress_safe(source, base, Int32(size), Int32(wholeCount)) == wholeCount
                else { return false }
                target.copyMemory(from: base, byteCount: count)
                return true
            }
        }
        guard isIntact else { throw .corruptEncoding }
    }
}
