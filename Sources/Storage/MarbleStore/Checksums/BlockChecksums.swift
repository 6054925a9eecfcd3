internal import CMarbleArrowData
import MarbleArrow
import MarbleEnvironment

/// Checksums of the small blocks of a mapped buffer, so that reading a few bytes doesn't require verifying all of them.
///
/// They exist only in memory. Each one continues the one before it, so the last one is the checksum of the whole buffer.
struct BlockChecksums: Sendable {
    private let bytes: ArrowBuffer
    private let blockShift: Int
    /// The checksum of the bytes before each block, and finally that of all bytes.
    private let sums: [UInt32]

    /// - Parameter sum: is continued over the bytes. The caller compares the result with a checksum that the file stores.
    init(_ bytes: ArrowBuffer, blockByteCount: Int, continuing sum: inout UInt32) {
        precondition(blockByteCount.nonzeroBitCount == 1, "a block's size is a power of two")
        var sums = [sum]
        sums.reserveCapacity(bytes.count / blockByteCount + 2)
        bytes.withBase { base in
            for start in stride(from: 0, to: bytes.count, by: blockByteCount) {
                let count = min(blockByteCount, bytes.count - start)
                sum = CRC32C.checksum(base + start, byteCount: count, continuing: sum)
                sums.append(sum)
            }
        }
        self.bytes = bytes
        self.sums = sums
        blockShift = blockByteCount.trailingZeroBitCount
    }

    var isIntact: Bool { isIntact(from: 0, to: bytes.count) }

    /// Whether a range is within the buffer, and its blocks are unchanged.
    @inline(__always)
    func isIntact(from start: Int, to end: Int) -> Bool {
        guard start >= 0, start <= end, end <= bytes.count else { return false }
        if start == end { return true }
        let first = start &>> blockShift
        let next = (end - 1) &>> blockShift + 1
        let offset = first &<< blockShift
        let count = min(next &<< blockShift, bytes.count) - offset
        return bytes.withBase {
            CRC32C.checksum($0 + offset, byteCount: count, continuing: sums[first]) == sums[next]
        }
    }

    /// The same for ranges of rows in any order, if each row has `bitWidth` bits. It verifies each block once.
    func isIntact(rows: [Range<Int>], bitWidth: Int) -> Bool {
        let blockCount = sums.count - 1
        var wanted = [UInt64](repeating: 0, count: blockCount / 64 + 1)
        for range in rows {
            let start = range.lowerBound * bitWidth / 8
            let end = (range.upperBound * bitWidth + 7) / 8
            guard start >= 0, end <= bytes.count else { return false }
            guard start < end else { continue }
            for block in start &>> blockShift...(end - 1) &>> blockShift {
                wanted[block &>> 6] |= 1 &<< block
            }
        }
        let wantedCount = wanted.reduce(0) { $0 + $1.nonzeroBitCount }
        // A block takes half as long if it is read with its neighbors.
        guard wantedCount * 2 <= blockCount else { return isIntact }
        var blocks: [UInt32] = []
        blocks.reserveCapacity(wantedCount)
        for (word, var bits) in wanted.enumerated() {
            while bits != 0 {
                blocks.append(UInt32(word * 64 + bits.trailingZeroBitCount))
                bits &= bits - 1
            }
        }
        // The last block may be shorter.
        if blocks.last.map(Int.init) == blockCount - 1 {
            guard isIntact(from: bytes.count - 1, to: bytes.count) else { return false }
            blocks.removeLast()
        }
        return bytes.withUnsafeBytes {
            CRC32C.blocksMatch(blocks, of: $0, blockByteCount: 1 << blockShift, sums: sums)
        }
    }

    /// Has the processor load the checksum and both ends of the block that contains a byte.
    @inline(__always)
    func prefetch(at offset: Int) {
        let block = offset &>> blockShift
        sums.withUnsafeBufferPointer { marble_fetch_early($0.baseAddress?.advanced(by: block)) }
        bytes.withBase { base in
            marble_fetch_early(base + block &<< blockShift)
            marble_fetch_early(base + (block + 1) &<< blockShift - 1)
        }
    }
}
