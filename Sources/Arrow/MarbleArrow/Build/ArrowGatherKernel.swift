internal import CMarbleArrowData

/// Copies runs of rows of several arrays of one type into one array.
struct ArrowGatherKernel {
    /// What the loops need of a source, without its references.
    struct Column {
        /// Nil if nothing is null.
        let validity: UnsafeRawPointer?
        let offsets: UnsafeRawPointer
        let values: UnsafeRawPointer
        let valuesByteCount: Int
        let offset: Int
        let length: Int

        @inline(__always)
        init(_ array: ArrowArray) {
            validity =
                array.nullCount == 0 || !array.layout.hasValidity ? nil : array.validityBase
            offsets = array.offsetsBase
            values = array.valuesBase
            valuesByteCount = array.valuesByteCount
            offset = array.offset
            length = array.length
        }

        @inline(__always)
        func offset<Offset: FixedWidthInteger & BitwiseCopyable>(
            _ type: Offset.Type, _ row: Int
        ) -> Int {
            Int(
                Offset(
                    littleEndian: offsets.loadUnaligned(
                        fromByteOffset: (offset + row) * MemoryLayout<Offset>.size, as: type)))
        }
    }

    let type: ArrowType
    let sources: [ArrowArray]
    let columns: [Column]
    let runs: [ArrowGather.Run]
    let rowCount: Int

    /// The runs have at least one row each, and `rowCount` together.
    init(type: ArrowType, sources: [ArrowArray], runs: [ArrowGather.Run], rowCount: Int) {
        self.type = type
        self.sources = sources
        columns = sources.map { Column($0) }
        self.runs = runs
        self.rowCount = rowCount
    }

    /// Throws `limitExceeded` if 32-bit offsets can't address the values.
    func run(name: String) throws(ArrowError) -> ArrowArray {
        defer { withExtendedLifetime(sources) {} }
        var offsets = ArrowBuffer.empty
        let values: ArrowBuffer
        switch type.layout {
        case .bit: values = bits()
        case .fixedWidth(let width): values = fixed(width)
        case .variable32: (offsets, values) = try variable(Int32.self, name)
        case .variable64: (offsets, values) = try variable(Int64.self, name)
        default: return try nested(name: name)
        }
        let (validity, nullCount) = validity()
        return ArrowArray(
            type: type, length: rowCount, nullCount: nullCount, validity: validity,
            offsets: offsets, values: values)
    }

    func validity() -> (buffer: ArrowBuffer, nullCount: Int) {
        guard rowCount > 0 && columns.contains(where: { $0.validity != nil }) else {
            return (.empty, 0)
        }
        let target = ArrowMemory(capacity: ArrowBitmap.byteCount(bits: rowCount))
        target.appendZeroes(ArrowBitmap.byteCount(bits: rowCount))
        var row = 0
        for run in runs {
            let column = columns[Int(run.source)]
            let count = Int(run.count)
            if let validity = column.validity {
                ArrowBitmap.copy(
                    from: validity, offset: column.offset + Int(run.start), to: target.base,
                    offset: row, count: count)
            } else {
                ArrowBitmap.set(target.base, offset: row, count: count)
            }
            row += count
        }
        let valid = ArrowBitmap.setBitCount(target.base, offset: 0, count: rowCount)
        return (target.buffer(), rowCount - valid)
    }

    private func bits() -> ArrowBuffer {
        let target = ArrowMemory(capacity: ArrowBitmap.byteCount(bits: rowCount))
        target.appendZeroes(ArrowBitmap.byteCount(bits: rowCount))
        var row = 0
        for run in runs {
            let column = columns[Int(run.source)]
            ArrowBitmap.copy(
                from: column.values, offset: column.offset + Int(run.start), to: target.base,
                offset: row, count: Int(run.count))
            row += Int(run.count)
        }
        return target.buffer()
    }

    func fixed(_ width: Int) -> ArrowBuffer {
        let target = ArrowMemory(capacity: rowCount * width + ShortCopy.byteCount)
        switch width {
        case 1: copyNumbers(UInt8.self, target)
        case 2: copyNumbers(UInt16.self, target)
        case 4: copyNumbers(UInt32.self, target)
        case 8: copyNumbers(UInt64.self, target)
        case 16: copyNumbers(UInt128.self, target)
        default: copyRuns(width, target) { _, _ in false }
        }
        return target.buffer()
    }

    /// A single value is one load and one store, which a copy of a variable size is not.
    @inline(__always)
    private func copyNumbers<Number: FixedWidthInteger & BitwiseCopyable>(
        _ number: Number.Type, _ target: ArrowMemory
    ) {
        copyRuns(MemoryLayout<Number>.size, target) { source, next in
            next.storeBytes(of: source.loadUnaligned(as: Number.self), as: Number.self)
            return true
        }
    }

    /// - Parameter copyOne: copies a single value, or returns false.
    @inline(__always)
    private func copyRuns(
        _ width: Int, _ target: ArrowMemory,
        copyOne: (UnsafeRawPointer, UnsafeMutableRawPointer) -> Bool
    ) {
        var next = target.base
        columns.withUnsafeBufferPointer { columns in
            for run in runs {
                let column = columns[Int(run.source)]
                let start = (column.offset + Int(run.start)) * width
                let source = column.values + start
                let byteCount = Int(run.count) * width
                if run.count > 1 || !copyOne(source, next) {
                    ShortCopy.copy(
                        source, to: next, byteCount: byteCount,
                        readable: column.valuesByteCount - start)
                }
                next += byteCount
            }
        }
        target.commit(rowCount * width)
    }

    @inline(__always)
    private func variable<Offset: FixedWidthInteger & BitwiseCopyable & SIMDScalar>(
        _ type: Offset.Type, _ name: String
    ) throws(ArrowError) -> (offsets: ArrowBuffer, values: ArrowBuffer) {
        var total = 0
        for run in runs {
            let column = columns[Int(run.source)]
            let start = column.offset(type, Int(run.start))
            let end = column.offset(type, Int(run.start) + Int(run.count))
            // Offsets were checked when the array was made; but a file that it lies in may have changed since.
            guard start >= 0 && start <= end && end <= column.valuesByteCount else {
                throw ArrowError(
                    .malformed,
                    "column \"\(name)\": offsets \(start) ..< \(end) are outside the "
                        + "\(column.valuesByteCount) bytes of values")
            }
            total += end - start
        }
        guard total <= Int(Offset.max) else {
            throw ArrowError(
                .limitExceeded,
                "column \"\(name)\" would hold \(total) bytes, more than its 32-bit offsets can "
                    + "address; gather fewer rows, or make it large_string or large_binary")
        }
        let values = ArrowMemory(capacity: total + ShortCopy.byteCount)
        let offsets = ArrowMemory(
            capacity: (rowCount + 1 + ShortCopy.offsetCount) * MemoryLayout<Offset>.size)
        offsets.append(Offset(0))
        var nextOffset = offsets.base + MemoryLayout<Offset>.size
        var valueCount = 0
        columns.withUnsafeBufferPointer { columns in
            for (position, run) in runs.enumerated() {
                let early = position + ShortCopy.earlyCount
                if early < runs.count {
                    let column = columns[Int(runs[early].source)]
                    ShortCopy.fetchEarly(
                        column.values + column.offset(type, Int(runs[early].start)))
                }
                let column = columns[Int(run.source)]
                let firstRow = Int(run.start)
                let endRow = firstRow + Int(run.count)
                let start = column.offset(type, firstRow)
                // Offsets move together with their run; only the distance is new.
                let shift = valueCount - start
                ShortCopy.copyEnds(
                    firstRow..<endRow, of: column, adding: Offset(truncatingIfNeeded: shift),
                    to: nextOffset)
                nextOffset += Int(run.count) * MemoryLayout<Offset>.size
                let byteCount = column.offset(type, endRow) - start
                ShortCopy.copy(
                    column.values + start, to: values.base + valueCount, byteCount: byteCount,
                    readable: column.valuesByteCount - start)
                valueCount += byteCount
            }
        }
        offsets.commit(rowCount * MemoryLayout<Offset>.size)
        values.commit(valueCount)
        return (offsets.buffer(), values.buffer())
    }
}

/// Copies what is short a block at a time, and so without a call, or a branch for each length that the processor would
/// have to guess.
private enum ShortCopy {
    private typealias Block = SIMD8<UInt64>

    /// So many bytes behind the end of what is copied must be writable; they are left with any values.
    static let byteCount = 2 * MemoryLayout<Block>.size

    /// So many copies ahead it is worth it to have a value fetched from memory: the processor itself doesn't look as far
    /// where values are long.
    static let earlyCount = 8

    /// Has the processor fetch the beginning of a value that will be copied soon.
    @inline(__always)
    static func fetchEarly(_ source: UnsafeRawPointer) {
        marble_fetch_early(source)
        marble_fetch_early(source + 64)
    }

    /// So many offsets behind the last one that is copied must be writable.
    static let offsetCount = 16

    /// Copies the offsets at which some rows end.
    @inline(__always)
    static func copyEnds<Offset: FixedWidthInteger & BitwiseCopyable & SIMDScalar>(
        _ rows: Range<Int>, of column: ArrowGatherKernel.Column, adding shift: Offset,
        to target: UnsafeMutableRawPointer
    ) {
        let size = MemoryLayout<Offset>.size
        let source = column.offsets + (column.offset + rows.lowerBound + 1) * size
        var done = 0
        #if _endian(little)
            while done < rows.count, rows.lowerBound + done + offsetCount <= column.length {
                let ends = (source + done * size).loadUnaligned(as: SIMD16<Offset>.self)
                (target + done * size).storeBytes(of: ends &+ shift, as: SIMD16<Offset>.self)
                done += offsetCount
            }
        #endif
        while done < rows.count {
            let end = Offset(littleEndian: (source + done * size).loadUnaligned(as: Offset.self))
            (target + done * size).storeBytes(of: (end &+ shift).littleEndian, as: Offset.self)
            done += 1
        }
    }

    /// - Parameter readable: how many bytes there are from `source` on.
    @inline(__always)
    static func copy(
        _ source: UnsafeRawPointer, to target: UnsafeMutableRawPointer, byteCount: Int,
        readable: Int
    ) {
        guard byteCount <= Self.byteCount, readable >= Self.byteCount else {
            return target.copyMemory(from: source, byteCount: byteCount)
        }
        let second = MemoryLayout<Block>.size
        let (one, other) = (
            source.loadUnaligned(as: Block.self),
            source.loadUnaligned(fromByteOffset: second, as: Block.self)
        )
        target.storeBytes(of: one, as: Block.self)
        target.storeBytes(of: other, toByteOffset: second, as: Block.self)
    }
}
