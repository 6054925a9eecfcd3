import MarbleArrow
import MarbleEnvironment

/// The Arrow layouts in which a range of rows can be read without the others. Only these are encoded.
enum StoredLayout: Equatable {
    case null
    case bits
    case fixed(width: Int)
    case variable(offsetWidth: Int)
    case view
    case list(offsetWidth: Int)
    case fixedList(size: Int)
    case structure

    /// Nil for other layouts. The type's children are not examined.
    init?(_ type: ArrowType) {
        switch type {
        case .null: self = .null
        case .bool: self = .bits
        case .utf8, .binary: self = .variable(offsetWidth: 4)
        case .largeUtf8, .largeBinary: self = .variable(offsetWidth: 8)
        case .utf8View, .binaryView: self = .view
        case .list, .map: self = .list(offsetWidth: 4)
        case .largeList: self = .list(offsetWidth: 8)
        case .fixedSizeList(_, let size): self = .fixedList(size: size)
        case .struct: self = .structure
        default:
            guard let width = type.byteWidth else { return nil }
            self = .fixed(width: width)
        }
    }

    /// Whether a type and all its children have such a layout.
    static func supports(_ type: ArrowType) -> Bool {
        StoredLayout(type) != nil && type.children.allSatisfy { supports($0.type) }
    }

    /// Including the validity bitmap, but not the data buffers of views.
    var bufferCount: Int {
        switch self {
        case .null: 0
        case .fixedList, .structure: 1
        case .bits, .fixed, .view, .list: 2
        case .variable: 3
        }
    }
}

/// An Arrow array whose buffers may be compressed.
struct StoredArray: Sendable {
    let type: ArrowType
    let layout: StoredLayout
    let length: Int
    let nullCount: Int
    /// In the order of the Arrow format.
    let buffers: [StoredBuffer]
    let children: [StoredArray]

    var isCompressed: Bool {
        buffers.contains(where: \.isCompressed) || children.contains(where: \.isCompressed)
    }

    var storedByteCount: Int {
        children.reduce(buffers.reduce(0) { $0 + $1.stored.count }) { $0 + $1.storedByteCount }
    }

    /// The CRC32C of the stored bytes and of the sizes that determine their meaning.
    func checksum(continuing start: UInt32 = 0) -> UInt32 {
        var sum: UInt32 = checksumOfSizes(continuing: start)
        for buffer in buffers {
            sum = buffer.stored.withUnsafeBytes { CRC32C.checksum($0, continuing: sum) }
        }
        return children.reduce(sum) { $1.checksum(continuing: $0) }
    }

    func checksumOfSizes(continuing start: UInt32) -> UInt32 {
        let sizes: [Int] = [length, nullCount] + buffers.map(\.byteCount)
        return sizes.map { UInt64($0).littleEndian }.withUnsafeBytes {
            CRC32C.checksum($0, continuing: start)
        }
    }

    /// The same array, whose rows are never views of a file.
    var detached: StoredArray {
        StoredArray(
            type: type, layout: layout, length: length, nullCount: nullCount,
            buffers: buffers.map { $0.isCompressed ? $0 : StoredBuffer($0.stored.detached) },
            children: children.map(\.detached))
    }

    /// Returns a range of rows, decompressing only their blocks. All rows together have exactly the bytes that were stored.
    func array(_ rows: Range<Int>, validation: ArrowValidation = .structure) throws(ArrowError)
        -> ArrowArray
    {
        guard rows.lowerBound >= 0, rows.upperBound <= length else { throw .corruptEncoding }
        var (content, viewed): ([ArrowBuffer], [ArrowBuffer]) = ([], [])
        var childRows: Range<Int> = rows
        switch layout {
        case .null, .structure: break
        case .bits: content = [try bits(rows, of: buffers[1])]
        case .fixed(let width):
            content = [
                try buffers[1].bytes(from: rows.lowerBound * width, to: rows.upperBound * width)
            ]
        case .variable(let width):
            let (offsets, bytes) = try offsets(rows, width: width)
            content = [offsets, try buffers[2].bytes(from: bytes.lowerBound, to: bytes.upperBound)]
        case .view:
            let views: ArrowBuffer
            (views, viewed) = try self.views(rows)
            content = [views]
        case .list(let width):
            let (offsets, items) = try offsets(rows, width: width)
            (content, childRows) = ([offsets], items)
        case .fixedList(let size): childRows = rows.lowerBound * size..<rows.upperBound * size
        }
        var childArrays: [ArrowArray] = []
        for child in children {
            childArrays.append(try child.array(childRows, validation: validation))
        }
        return try ArrowArray(
            type: type, length: rows.count,
            validity: nullCount == 0 || layout == .null ? nil : try bits(rows, of: buffers[0]),
            buffers: content, children: childArrays, viewed: viewed, validation: validation)
    }

    private func bits(_ rows: Range<Int>, of buffer: StoredBuffer) throws(ArrowError) -> ArrowBuffer
    {
        let skipped: Int = rows.lowerBound % 8
        return try buffer.bytes(from: rows.lowerBound / 8, to: (rows.upperBound + 7) / 8)
            .bits(skipped..<skipped + rows.count)
    }

    /// The offsets of some rows, rebased to 0, and the range that they covered.
    private func offsets(_ rows: Range<Int>, width: Int) throws(ArrowError) -> (
        ArrowBuffer, Range<Int>
    ) {
        let offsets: ArrowBuffer = try buffers[1].bytes(
            from: rows.lowerBound * width, to: (rows.upperBound + 1) * width)
        let first: Int = offsets.offset(at: 0, width: width)
        let last: Int = offsets.offset(at: rows.count, width: width)
        guard first >= 0, first <= last else { throw .corruptEncoding }
        if first == 0 { return (offsets, first..<last) }
        let rebased = RawMemory(byteCount: offsets.count)
        let target: UnsafeMutableRawPointer = rebased.base
        offsets.withBase { source in
            @inline(__always) func subtract<Offset: FixedWidthInteger & BitwiseCopyable>(
                _ first: Offset
            ) {
                for row in 0..<rows.count + 1 {
                    target.store(source[row, as: Offset.self] &- first, at: row)
                }
            }
            if width == 4 { subtract(Int32(first)) } else { subtract(Int64(first)) }
        }
        return (rebased.buffer(byteCount: offsets.count), first..<last)
    }

    /// The views of some rows, and the parts of the data buffers that they point to. A view consists of four 32-bit numbers: the
    /// length and, for a value of more than 12 bytes, a prefix, a buffer and an offset.
    private func views(_ rows: Range<Int>) throws(ArrowError) -> (ArrowBuffer, [ArrowBuffer]) {
        var views: ArrowBuffer = try buffers[1].bytes(
            from: rows.lowerBound * 16, to: rows.upperBound * 16)
        let data: [StoredBuffer] = Array(buffers.dropFirst(2))
        var ranges: [(start: Int, end: Int)] = data.map { (0, $0.byteCount) }
        if rows.count < length, data.contains(where: \.isCompressed) {
            let validity: ArrowBuffer? = nullCount == 0 ? nil : try bits(rows, of: buffers[0])
            func number(_ row: Int, _ index: Int) -> Int {
                Int(views.load(UInt32.self, at: row * 4 + index))
            }
            let long: [Int] = (0..<rows.count).filter { row in
                number(row, 0) > 12 && validity.map { $0[row / 8] >> (row % 8) & 1 == 1 } ?? true
            }
            ranges = data.map { ($0.byteCount, 0) }
            for row in long {
                let (buffer, start) = (number(row, 2), number(row, 3))
                guard buffer < data.count else { throw .corruptEncoding }
                ranges[buffer].start = min(ranges[buffer].start, start)
                ranges[buffer].end = max(ranges[buffer].end, start + number(row, 0))
            }
            let rebased = RawMemory(byteCount: views.count)
            views.withBase { rebased.base.copyMemory(from: $0, byteCount: rows.count * 16) }
            for row in long {
                rebased.base.store(
                    UInt32(number(row, 3) - ranges[number(row, 2)].start), at: row * 4 + 3)
            }
            views = rebased.buffer(byteCount: views.count)
        }
        var parts: [ArrowBuffer] = []
        for (buffer, range) in zip(data, ranges) {
            parts.append(try buffer.bytes(from: min(range.start, range.end), to: range.end))
        }
        return (views, parts)
    }
}

extension StoredArray {
    /// Stores an array of a type that `StoredLayout` supports.
    ///
    /// - Parameter compresses: Whether buffers are compressed where that pays.
    init(_ array: ArrowArray, compresses: Bool) {
        let flattened = ArrowFlattenedArray(array)
        var (nodes, buffers) = (flattened.nodes[...], flattened.buffers[...])
        var dataBufferCounts: ArraySlice<Int> = flattened.variadicCounts[...]
        func next(_ type: ArrowType) -> StoredArray {
            guard let layout = StoredLayout(type) else {
                preconditionFailure("arrays of \(type) can't be encoded")
            }
            let node = nodes.removeFirst()
            let count = layout.bufferCount + (layout == .view ? dataBufferCounts.removeFirst() : 0)
            let own: [StoredBuffer] = (0..<count).map { _ in
                compresses
                    ? StoredBuffer(compressing: buffers.removeFirst(), valueCount: node.length)
                    : StoredBuffer(buffers.removeFirst())
            }
            return StoredArray(
                type: type, layout: layout, length: node.length, nullCount: node.nullCount,
                buffers: own, children: type.children.map { next($0.type) })
        }
        self = next(array.type)
    }
}
