import MarbleArrow

/// The values of a column of texts or binary, read without a copy. Whoever has one keeps the array
/// alive.
protocol ColumnBytes {
    /// A null row has any bytes.
    subscript(row: Int) -> UnsafeRawBufferPointer { get }

    /// How many bytes a row's value has.
    func count(_ row: Int) -> Int

    /// What `ShortBytes.prefix` gives for a row's value.
    func prefix(_ row: Int) -> UInt64
}

/// Values behind offsets of 32 or 64 bits.
struct OffsetBytes<Offset: FixedWidthInteger & BitwiseCopyable>: ColumnBytes {
    private let offsets: UnsafeRawPointer
    private let values: UnsafeRawBufferPointer

    init?(_ array: ArrowArray) {
        let size = MemoryLayout<Offset>.size
        precondition(array.offsets.count / size > array.offset + array.length)
        guard let base = array.offsets.stableBytes.baseAddress else { return nil }
        offsets = base + array.offset * size
        values = array.values.stableBytes
    }

    @inline(__always)
    subscript(row: Int) -> UnsafeRawBufferPointer {
        let size = MemoryLayout<Offset>.size
        let start = offsets.loadUnaligned(fromByteOffset: row &* size, as: Offset.self)
        let end = offsets.loadUnaligned(fromByteOffset: (row &+ 1) &* size, as: Offset.self)
        let range = (Int(truncatingIfNeeded: start), Int(truncatingIfNeeded: end))
        // Batches aren't always checked completely when they are read again.
        precondition(
            range.0 >= 0 && range.0 <= range.1 && range.1 <= values.count,
            "offsets are outside the values buffer")
        return UnsafeRawBufferPointer(
            start: values.baseAddress.map { $0 + range.0 }, count: range.1 &- range.0)
    }

    @inline(__always)
    func count(_ row: Int) -> Int {
        let size = MemoryLayout<Offset>.size
        let start = offsets.loadUnaligned(fromByteOffset: row &* size, as: Offset.self)
        let end = offsets.loadUnaligned(fromByteOffset: (row &+ 1) &* size, as: Offset.self)
        return Int(truncatingIfNeeded: end &- start)
    }

    @inline(__always)
    func prefix(_ row: Int) -> UInt64 {
        let value = self[row]
        // The next values' bytes can be read along where there are some.
        guard let base = value.baseAddress, let end = values.baseAddress.map({ $0 + values.count }),
            end - base >= 8
        else { return ShortBytes.prefix(value) }
        return ShortBytes.prefix(base, count: value.count)
    }
}

/// Values that all have the same count of bytes.
struct FixedBytes: ColumnBytes {
    private let values: UnsafeRawPointer
    private let width: Int

    init?(_ array: ArrowArray, width: Int) {
        precondition(array.values.count / width >= array.offset + array.length)
        guard let base = array.values.stableBytes.baseAddress else { return nil }
        values = base + array.offset * width
        self.width = width
    }

    @inline(__always)
    subscript(row: Int) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: values + row &* width, count: width)
    }

    @inline(__always)
    func count(_ row: Int) -> Int { width }

    @inline(__always)
    func prefix(_ row: Int) -> UInt64 { ShortBytes.prefix(self[row]) }
}

/// Values behind views (Arrow columnar format, "Variable-size Binary View Layout"): the count, then up
/// to 12 bytes, or the first four, a buffer's number and the offset there.
struct ViewedBytes: ColumnBytes {
    private let views: UnsafeRawPointer
    private let buffers: [UnsafeRawBufferPointer]

    init?(_ array: ArrowArray) {
        precondition(array.values.count / 16 >= array.offset + array.length)
        guard let base = array.values.stableBytes.baseAddress else { return nil }
        views = base + array.offset * 16
        buffers = array.viewedBuffers.map(\.stableBytes)
    }

    @inline(__always)
    subscript(row: Int) -> UnsafeRawBufferPointer {
        let view = views + row &* 16
        let count = Int(view.loadUnaligned(as: Int32.self))
        if count <= 12 {
            return UnsafeRawBufferPointer(start: view + 4, count: max(count, 0))
        }
        let number = Int(view.loadUnaligned(fromByteOffset: 8, as: Int32.self))
        let offset = Int(view.loadUnaligned(fromByteOffset: 12, as: Int32.self))
        // What a null's view points to needn't be there.
        guard number >= 0, number < buffers.count, offset >= 0,
            count <= buffers[number].count &- offset
        else { return UnsafeRawBufferPointer(start: nil, count: 0) }
        return UnsafeRawBufferPointer(
            start: buffers[number].baseAddress.map { $0 + offset }, count: count)
    }

    @inline(__always)
    func count(_ row: Int) -> Int {
        Int((views + row &* 16).loadUnaligned(as: Int32.self))
    }

    @inline(__always)
    func prefix(_ row: Int) -> UInt64 {
        let count = count(row)
        return count > 12
            ? ShortBytes.prefix(self[row])
            : ShortBytes.prefix(views + row &* 16 + 4, count: max(count, 0))
    }
}

extension ArrowBuffer {
    /// The bytes, which stay where they are as long as the buffer or its array is alive.
    var stableBytes: UnsafeRawBufferPointer {
        withUnsafeBytes { $0 }
    }
}

/// What is done with a column's texts once it is known how they lie in memory.
protocol ColumnBytesVisitor {
    /// What the visitor changes.
    associatedtype State

    func visit(_ column: some ColumnBytes, _ state: inout State)
}

extension ArrowArray {
    /// Calls a visitor with the values, which it may use until it returns; but not if there are none,
    /// or if the type's values are no texts or binary.
    func visitBytes<Visitor: ColumnBytesVisitor>(_ visitor: Visitor, _ state: inout Visitor.State) {
        defer { withExtendedLifetime(self) {} }
        if length == 0 { return }
        switch type {
        case .utf8, .binary:
            if let column = OffsetBytes<Int32>(self) { visitor.visit(column, &state) }
        case .largeUtf8, .largeBinary:
            if let column = OffsetBytes<Int64>(self) { visitor.visit(column, &state) }
        case .utf8View, .binaryView:
            if let column = ViewedBytes(self) { visitor.visit(column, &state) }
        case .fixedSizeBinary(let width):
            if let column = FixedBytes(self, width: width) { visitor.visit(column, &state) }
        default: break
        }
    }
}
