import MarbleArrow

/// Verifies the bytes on which some rows of a stored array depend. Offsets are verified before they are followed.
struct ArrayChecksums: Sendable {
    /// The checksums take 0.4% of the verified bytes.
    static let blockByteCount: Int = 1024

    /// Nil for unions, list views and run-end encoding, which are verified as a whole.
    private let layout: StoredLayout?
    private let hasNulls: Bool
    private let buffers: [StoredBuffer]
    private let blocks: [BlockChecksums]
    private let children: [ArrayChecksums]

    /// For an array of an encoded file. `sum` is continued as by `StoredArray.checksum`.
    init(_ array: StoredArray, continuing sum: inout UInt32) {
        sum = array.checksumOfSizes(continuing: sum)
        layout = array.layout
        hasNulls = array.nullCount > 0
        buffers = array.buffers
        blocks = Self.blocks(of: buffers, continuing: &sum)
        children = array.children.map { ArrayChecksums($0, continuing: &sum) }
    }

    /// For an array of a plain file. `sum` is continued as by `ArrowArray.checksum`.
    init(_ array: ArrowArray, continuing sum: inout UInt32) {
        assert(array.offset == 0, "the arrays of a file are not slices")
        layout = StoredLayout(array.type)
        hasNulls = array.nullCount > 0
        buffers = (array.buffers + array.viewedBuffers).map { StoredBuffer($0) }
        blocks = Self.blocks(of: buffers, continuing: &sum)
        children = array.children.map { ArrayChecksums($0, continuing: &sum) }
    }

    private static func blocks(of buffers: [StoredBuffer], continuing sum: inout UInt32)
        -> [BlockChecksums]
    {
        buffers.map { BlockChecksums($0.stored, blockByteCount: blockByteCount, continuing: &sum) }
    }

    /// The number of separate rows from which it is faster to verify the whole array.
    var breakEvenRowCount: Int {
        guard layout != nil else { return 0 }
        // A long range is verified three times as fast as a block. A compressed row needs several blocks, and its offsets decoded.
        let cost = (buffers.contains(where: \.isCompressed) ? 32 : 4) * Self.blockByteCount
        let own = buffers.reduce(0) { $0 + $1.stored.count } / cost
        return children.reduce(own) { $0 + $1.breakEvenRowCount }
    }

    func verifyAll() throws(ArrowError) {
        guard blocks.allSatisfy(\.isIntact) else { throw .corruptEncoding }
        for child in children { try child.verifyAll() }
    }

    func verify(_ rows: Range<Int>) throws(ArrowError) {
        guard let layout else { return try verifyAll() }
        let first = rows.lowerBound
        let end = rows.upperBound
        if hasNulls, layout != .null { try verify(buffer: 0, from: first / 8, to: (end + 7) / 8) }
        var childRows = rows
        switch layout {
        case .null, .structure: break
        case .bits: try verify(buffer: 1, from: first / 8, to: (end + 7) / 8)
        case .fixed(let width): try verify(buffer: 1, from: first * width, to: end * width)
        case .variable(let width):
            let bytes = try offsets(of: rows, width: width)
            try verify(buffer: 2, from: bytes.lowerBound, to: bytes.upperBound)
        case .view: try verifyViews(rows)
        case .list(let width): childRows = try offsets(of: rows, width: width)
        case .fixedList(let size): childRows = first * size..<end * size
        }
        for child in children { try child.verify(childRows) }
    }

    /// The bits of each value, if a row's position alone determines its stored bytes.
    var bitWidth: Int? {
        guard !buffers.contains(where: \.isCompressed) else { return nil }
        switch layout {
        case .bits: return 1
        case .fixed(let width): return 8 * width
        default: return nil
        }
    }

    /// Verifies many ranges together. The width must be this array's `bitWidth`.
    func verify(_ rows: [Range<Int>], bitWidth: Int) throws(ArrowError) {
        guard !hasNulls || blocks[0].isIntact(rows: rows, bitWidth: 1),
            blocks[1].isIntact(rows: rows, bitWidth: bitWidth)
        else { throw .corruptEncoding }
    }

    /// The width of the offsets, if the values have variable lengths and are stored as they are.
    var plainOffsetWidth: Int? {
        guard case .variable(let width) = layout, buffers[1].byteCount > 0,
            !buffers.contains(where: \.isCompressed)
        else { return nil }
        return width
    }

    /// Verifies many ranges together: first all their offsets, and then their bytes. The width must be this array's `plainOffsetWidth`.
    func verify(_ rows: [Range<Int>], offsetWidth width: Int) throws(ArrowError) {
        guard !hasNulls || blocks[0].isIntact(rows: rows, bitWidth: 1),
            blocks[1].isIntact(
                rows: rows.map { $0.lowerBound..<$0.upperBound + 1 }, bitWidth: 8 * width)
        else { throw .corruptEncoding }
        var bytes: [Range<Int>] = []
        bytes.reserveCapacity(rows.count)
        for range in rows {
            let first = buffers[1].stored.offset(at: range.lowerBound, width: width)
            let last = buffers[1].stored.offset(at: range.upperBound, width: width)
            guard first >= 0, first <= last, last <= buffers[2].byteCount else {
                throw .corruptEncoding
            }
            bytes.append(first..<last)
        }
        guard blocks[2].isIntact(rows: bytes, bitWidth: 8) else { throw .corruptEncoding }
    }

    /// The dictionary codes of some rows, which have been verified.
    func codes(of rows: Range<Int>) throws(ArrowError) -> [Int] {
        guard case .fixed(let width) = layout else { throw .corruptEncoding }
        let codes = try buffers[1].bytes(from: rows.lowerBound * width, to: rows.upperBound * width)
        return (0..<rows.count).map {
            width == 1 ? Int(codes[$0]) : Int(codes.load(UInt16.self, at: $0))
        }
    }

    private func verify(buffer: Int, from start: Int, to end: Int) throws(ArrowError) {
        guard buffers[buffer].isIntact(from: start, to: end, by: blocks[buffer]) else {
            throw .corruptEncoding
        }
    }

    /// Verifies the offsets of some rows, and returns the range that they cover.
    private func offsets(of rows: Range<Int>, width: Int) throws(ArrowError) -> Range<Int> {
        // An array without rows may have no offsets.
        if buffers[1].byteCount == 0 { return 0..<0 }
        let start = rows.lowerBound * width
        let end = (rows.upperBound + 1) * width
        try verify(buffer: 1, from: start, to: end)
        let offsets = try buffers[1].bytes(from: start, to: end)
        let first = offsets.offset(at: 0, width: width)
        let last = offsets.offset(at: rows.count, width: width)
        guard first >= 0, first <= last else { throw .corruptEncoding }
        return first..<last
    }

    /// A view consists of four 32-bit numbers: the length and, for more than 12 bytes, a prefix, a buffer and an offset.
    private func verifyViews(_ rows: Range<Int>) throws(ArrowError) {
        guard rows.count <= max(breakEvenRowCount, 1) else { return try verifyAll() }
        try verify(buffer: 1, from: rows.lowerBound * 16, to: rows.upperBound * 16)
        let views = try buffers[1].bytes(from: rows.lowerBound * 16, to: rows.upperBound * 16)
        for row in 0..<rows.count {
            let length = Int(views.load(UInt32.self, at: row * 4))
            let buffer = Int(views.load(UInt32.self, at: row * 4 + 2)) + 2
            let start = Int(views.load(UInt32.self, at: row * 4 + 3))
            // The view of a null may point anywhere.
            guard length > 12, buffer < buffers.count, start + length <= buffers[buffer].byteCount
            else { continue }
            try verify(buffer: buffer, from: start, to: start + length)
        }
    }
}
