/// Validates small record batch messages of a flat schema, and copies their rows into one batch.
///
/// It creates no objects per message, so a message costs a fraction of `decodeRecordBatch` and `concatenate`. It accepts only
/// messages that `decodeRecordBatch` accepts with full validation, and leaves it to that function to explain the others.
package struct ArrowMessageJoiner {
    /// The size of one message.
    package struct Size: Equatable {
        package var rowCount: Int
        /// `ArrowRecordBatch.byteCount` of the message by itself.
        package var byteCount: Int

        package init(rowCount: Int, byteCount: Int) {
            self.rowCount = rowCount
            self.byteCount = byteCount
        }
    }

    /// One column of one message.
    private struct Piece {
        var rowCount: Int
        var nullCount: Int
        var validity: UnsafeRawPointer
        var offsets: UnsafeRawPointer
        /// The bytes of the rows' values.
        var values: UnsafeRawBufferPointer
    }

    private let schema: ArrowSchema
    private let columns: [ArrowSchema.Column]
    private let bufferCount: Int
    /// By message, then by column.
    private var pieces: [Piece] = []
    /// Keeps the memory of `pieces` alive.
    private var owners: [AnyObject] = []
    /// The sum over all messages.
    package private(set) var total = Size(rowCount: 0, byteCount: 0)

    /// Keeps 32-bit offsets and the row count in range.
    private static let countMax: Int = 1 << 24
    private static let alignment: Int = 16

    /// Nil unless the schema has columns, all of which are flat.
    ///
    /// - Parameter keyColumns: the positions of further columns in which nulls are refused.
    package init?(schema: ArrowSchema, keyColumns: [Int], expectedMessageCount: Int) {
        guard schema.isFlat, !schema.columns.isEmpty else { return nil }
        var columns: [ArrowSchema.Column] = schema.columns
        for position in keyColumns {
            columns[position] = ArrowSchema.Column(schema.fields[position].type, nullable: false)
        }
        (self.schema, self.columns, bufferCount) = (schema, columns, schema.bufferCount)
        pieces.reserveCapacity(min(expectedMessageCount * columns.count, 4096))
    }

    /// Adds a message if it is a valid, uncompressed batch with rows, and `accepts` agrees. Returns its size if it was added.
    ///
    /// - Parameters:
    ///   - header: where the message's metadata is in `bytes`.
    ///   - body: where its body is.
    package mutating func add(
        _ bytes: ArrowBuffer, header: Range<Int>, body: Range<Int>, if accepts: (Size) -> Bool
    ) -> Size? {
        let start: Int = pieces.count
        // Slices without an owner aren't retained.
        let unowned = ArrowBuffer(owner: nil, base: bytes.base, count: bytes.count)
        defer { withExtendedLifetime(bytes.owner) {} }
        guard
            let size = try? appendPieces(
                unowned.slice(offset: header.lowerBound, count: header.count),
                unowned.slice(offset: body.lowerBound, count: body.count)),
            size.rowCount <= Self.countMax - total.rowCount,
            size.byteCount <= Self.countMax - total.byteCount, accepts(size)
        else {
            pieces.removeLast(pieces.count - start)
            return nil
        }
        // Consecutive messages are often parts of one buffer.
        if let owner = bytes.owner, owner !== owners.last { owners.append(owner) }
        total.rowCount += size.rowCount
        total.byteCount += size.byteCount
        return size
    }

    private mutating func appendPieces(
        _ metadata: ArrowBuffer, _ body: ArrowBuffer
    ) throws(ArrowError) -> Size? {
        guard case .recordBatch(let header) = try ArrowIPC.decodeMessage(header: metadata),
            header.nodeCount == columns.count, header.bufferCount == bufferCount,
            header.bodyByteCount <= body.count, header.compression == nil, header.rowCount > 0
        else { return nil }
        var size = Size(rowCount: header.rowCount, byteCount: 0)
        var next: Int = 0
        for position in columns.indices {
            let (column, node) = (columns[position], header.node(position))
            guard node.length == size.rowCount else { return nil }
            let hasOffsets: Bool = column.layout.bufferCount == 3
            let validity: ArrowBuffer = try ArrowIPC.buffer(next, header, body, name: "")
            let offsets: ArrowBuffer =
                hasOffsets ? try ArrowIPC.buffer(next + 1, header, body, name: "") : .empty
            next += hasOffsets ? 3 : 2
            let values: ArrowBuffer = try ArrowIPC.buffer(next - 1, header, body, name: "")
            let nullCount: Int = try ArrowArrayCheck(
                column: column, length: size.rowCount, claimedNullCount: Int(node.nullCount),
                level: .full
            ).run(validity: validity, offsets: offsets, values: values, name: "")
            let used: Range<Int> = Self.valueBytes(column.layout, offsets.base, size.rowCount)
            size.byteCount +=
                (nullCount == 0 ? 0 : ArrowBitmap.byteCount(bits: size.rowCount))
                + Self.offsetWidth(column.layout) * (size.rowCount + 1) + used.count
            pieces.append(
                Piece(
                    rowCount: size.rowCount, nullCount: nullCount, validity: validity.base,
                    offsets: offsets.base,
                    values: UnsafeRawBufferPointer(
                        start: values.base + used.lowerBound, count: used.count)))
        }
        return size
    }

    private static func offsetWidth(_ layout: ArrowLayout) -> Int {
        switch layout {
        case .variable32: 4
        case .variable64: 8
        default: 0
        }
    }

    /// The part of a validated values buffer that the rows use.
    private static func valueBytes(
        _ layout: ArrowLayout, _ offsets: UnsafeRawPointer, _ rowCount: Int
    ) -> Range<Int> {
        switch layout {
        case .fixedWidth(let width): return 0..<rowCount * width
        case .variable32:
            let first = Int(ArrowArrayCheck.load(Int32.self, offsets, 0))
            return first..<Int(ArrowArrayCheck.load(Int32.self, offsets, rowCount))
        case .variable64:
            let first = Int(ArrowArrayCheck.load(Int64.self, offsets, 0))
            return first..<Int(ArrowArrayCheck.load(Int64.self, offsets, rowCount))
        default: return 0..<ArrowBitmap.byteCount(bits: rowCount)
        }
    }

    // MARK: Copying

    /// The rows of all messages, in one allocation.
    package func joined() -> ArrowRecordBatch {
        defer { withExtendedLifetime(owners) {} }
        // Beyond the messages' own sizes, a column may need a whole validity bitmap, a first offset, and padding.
        let spareByteCount: Int = ArrowBitmap.byteCount(bits: total.rowCount) + 4 * Self.alignment
        let memory = ArrowMemory(capacity: total.byteCount + columns.count * spareByteCount)
        let fields: [ArrowField] = schema.fields
        let arrays: [ArrowArray] = fields.indices.map { join(column: $0, fields[$0].type, memory) }
        memory.seal()
        return ArrowRecordBatch(checked: schema, rowCount: total.rowCount, columns: arrays)
    }

    private func join(column position: Int, _ type: ArrowType, _ memory: ArrowMemory) -> ArrowArray
    {
        let column: ArrowSchema.Column = columns[position]
        var (nullCount, valueByteCount): (Int, Int) = (0, 0)
        forEachPiece(of: position) { piece, _ in
            nullCount += piece.nullCount
            valueByteCount += piece.values.count
        }
        let bitmapByteCount: Int = ArrowBitmap.byteCount(bits: total.rowCount)
        let validity: ArrowBuffer = section(nullCount == 0 ? 0 : bitmapByteCount, of: memory) {
            target in
            target.initializeMemory(as: UInt8.self, repeating: 0, count: bitmapByteCount)
            forEachPiece(of: position) { piece, row in
                guard piece.nullCount > 0 else {
                    return ArrowBitmap.set(target, offset: row, count: piece.rowCount)
                }
                ArrowBitmap.copy(
                    from: piece.validity, offset: 0, to: target, offset: row, count: piece.rowCount)
            }
        }
        let width: Int = Self.offsetWidth(column.layout)
        let offsets: ArrowBuffer = section(width * (total.rowCount + 1), of: memory) { target in
            if width == 4 {
                writeOffsets(Int32.self, of: position, to: target)
            } else {
                writeOffsets(Int64.self, of: position, to: target)
            }
        }
        let values: ArrowBuffer
        if case .bit = column.layout {
            values = section(bitmapByteCount, of: memory) { target in
                target.initializeMemory(as: UInt8.self, repeating: 0, count: bitmapByteCount)
                forEachPiece(of: position) { piece, row in
                    guard let bits = piece.values.baseAddress else { return }
                    ArrowBitmap.copy(
                        from: bits, offset: 0, to: target, offset: row, count: piece.rowCount)
                }
            }
        } else {
            values = section(valueByteCount, of: memory) { target in
                var end: UnsafeMutableRawPointer = target
                forEachPiece(of: position) { piece, _ in
                    guard let bytes = piece.values.baseAddress else { return }
                    end.copyMemory(from: bytes, byteCount: piece.values.count)
                    end += piece.values.count
                }
            }
        }
        return ArrowArray(
            type: type, column: column, length: total.rowCount, nullCount: nullCount, owner: memory,
            validity: validity, offsets: offsets, values: values)
    }

    private func writeOffsets<Offset: FixedWidthInteger & BitwiseCopyable>(
        _ type: Offset.Type, of position: Int, to target: UnsafeMutableRawPointer
    ) {
        var end: Offset = 0
        target.storeBytes(of: end, as: type)
        forEachPiece(of: position) { piece, first in
            let shift: Offset = end &- ArrowArrayCheck.load(type, piece.offsets, 0)
            for row in 1...piece.rowCount {
                end = ArrowArrayCheck.load(type, piece.offsets, row) &+ shift
                target.storeBytes(
                    of: end.littleEndian, toByteOffset: (first + row) * MemoryLayout<Offset>.size,
                    as: type)
            }
        }
    }

    /// Calls `body` with each message's part of a column, and with the position of its first row in the joined batch.
    @inline(__always)
    private func forEachPiece(of position: Int, _ body: (Piece, _ row: Int) -> Void) {
        var row: Int = 0
        for index in stride(from: position, to: pieces.count, by: columns.count) {
            body(pieces[index], row)
            row += pieces[index].rowCount
        }
    }

    /// Has `fill` write the next bytes of the memory, which must not move.
    @inline(__always)
    private func section(
        _ byteCount: Int, of memory: ArrowMemory, _ fill: (UnsafeMutableRawPointer) -> Void
    ) -> ArrowBuffer {
        guard byteCount > 0 else { return .empty }
        let start: UnsafeMutableRawPointer = memory.base + memory.count
        memory.commit(byteCount + (-byteCount & (Self.alignment - 1)))
        fill(start)
        return ArrowBuffer(owner: nil, base: start, count: byteCount)
    }
}
