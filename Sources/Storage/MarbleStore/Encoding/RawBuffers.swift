package import MarbleArrow

/// Memory that is written once, and then kept alive by Arrow buffers.
final class RawMemory {
    private let allocation: BufferHeap.Allocation

    var base: UnsafeMutableRawPointer { allocation.base }

    init(byteCount: Int) { allocation = BufferHeap.shared.allocate(byteCount: byteCount) }

    deinit { BufferHeap.shared.release(allocation) }

    /// The first bytes, which must not change any more.
    func buffer(byteCount: Int) -> ArrowBuffer {
        allocation.seal(byteCount: byteCount)
        return ArrowBuffer(
            owner: self, bytes: UnsafeRawBufferPointer(start: base, count: byteCount))
    }
}

extension UnsafeRawPointer {
    /// Loads the little-endian number at an index, which counts numbers.
    @inline(__always)
    subscript<Number: FixedWidthInteger & BitwiseCopyable>(index: Int, as type: Number.Type)
        -> Number
    {
        Number(littleEndian: (self + index &* MemoryLayout<Number>.size).loadUnaligned(as: type))
    }
}

extension UnsafeMutableRawPointer {
    /// Stores a little-endian number at an index, which counts numbers.
    @inline(__always)
    func store<Number: FixedWidthInteger & BitwiseCopyable>(_ number: Number, at index: Int) {
        (self + index &* MemoryLayout<Number>.size).storeBytes(
            of: number.littleEndian, as: Number.self)
    }
}

extension ArrowBuffer {
    /// Calls `body` with the address of the bytes.
    @inline(__always)
    func withBase<Result, Failure: Error>(_ body: (UnsafeRawPointer) throws(Failure) -> Result)
        throws(Failure) -> Result
    {
        try withUnsafeBytes { (bytes) throws(Failure) in
            guard let base = bytes.baseAddress else {
                preconditionFailure("an Arrow buffer has no address")
            }
            return try body(base)
        }
    }

    /// A copy, which later damage to a mapped file doesn't change.
    var detached: ArrowBuffer { withUnsafeBytes { ArrowBuffer(copying: $0) } }

    /// A range of a bitmap, moved to bit 0. The bitmap must contain the range.
    func bits(_ range: Range<Int>) -> ArrowBuffer {
        let byteCount: Int = (range.count + 7) / 8
        let shift: Int = range.lowerBound % 8
        let source: ArrowBuffer = slice(
            offset: range.lowerBound / 8, count: (shift + range.count + 7) / 8)
        if shift == 0 { return source }
        let target = RawMemory(byteCount: byteCount)
        for index in 0..<byteCount {
            let next: UInt8 = index + 1 < source.count ? source[index + 1] : 0
            target.base.store(source[index] >> shift | next << (8 - shift), at: index)
        }
        return target.buffer(byteCount: byteCount)
    }

    /// An element of an offsets buffer whose elements have 4 or 8 bytes.
    func offset(at index: Int, width: Int) -> Int {
        width == 4 ? Int(load(Int32.self, at: index)) : Int(load(Int64.self, at: index))
    }
}

extension ArrowArray {
    /// The validity bitmap of exactly this array's rows; nil if no row is null.
    package var alignedValidity: ArrowBuffer? { validity?.bits(offset..<offset + length) }

    /// A file's array with copies of its buffers. Unlike gathered rows, its slices have the same `byteCount` as the original's.
    func detached() throws(ArrowError) -> ArrowArray {
        assert(offset == 0, "the arrays of a file are not slices")
        var own = buffers[...]
        // Except in a union, the first buffer is the validity bitmap.
        if case .union = type {} else { own = own.dropFirst() }
        return try ArrowArray(
            type: type, length: length, validity: validity?.detached, buffers: own.map(\.detached),
            children: children.map { (child) throws(ArrowError) in try child.detached() },
            viewed: viewedBuffers.map(\.detached), validation: .structure)
    }
}

extension ArrowError {
    static let corruptEncoding = ArrowError(.malformed, "an encoded column is corrupt")
}
