package import MarbleArrow

/// One column of one batch, as a table file stores it. Rows are decoded on request, and nothing is retained.
///
/// Methods throw `malformed` if the column is corrupt, and trap if the rows do not exist.
package struct EncodedColumn: Sendable {
    private enum Values {
        /// Read in place.
        case mapped(ArrowArray)
        case compressed(StoredArray)
        /// A column that was added after the rows were written.
        case constant(ColumnFill)
    }

    /// The type of the decoded values.
    package let type: ArrowType
    /// The values that the stored codes stand for, without nulls; nil for other encodings.
    package let dictionary: ArrowArray?
    private var values: Values

    /// Compressed rows that are this far apart on average are decompressed one by one.
    private static let scatteredDistance: Int = 512

    /// A column that is not encoded.
    package init(_ array: ArrowArray) {
        type = array.type
        dictionary = nil
        values = .mapped(array)
    }

    init(_ fill: ColumnFill) {
        type = fill.value.type
        dictionary = nil
        values = .constant(fill)
    }

    init(_ stored: StoredArray, of type: ArrowType, dictionary: ArrowArray?) throws(ArrowError) {
        self.type = type
        self.dictionary = dictionary
        values =
            stored.isCompressed
            ? .compressed(stored) : .mapped(try stored.array(0..<stored.length))
    }

    /// The same column, whose decoded rows are never views of a file.
    func detached() throws(ArrowError) -> EncodedColumn {
        var copy = self
        switch values {
        case .mapped(let array): copy.values = .mapped(try array.detached())
        case .compressed(let stored): copy.values = .compressed(stored.detached)
        case .constant: break
        }
        return copy
    }

    /// The codes, narrow numbers or plain values; nil if they are compressed or constant.
    package var mapped: ArrowArray? {
        if case .mapped(let array) = values { array } else { nil }
    }

    /// The codes, narrow numbers or plain values of some rows.
    package func stored(_ rows: Range<Int>) throws(ArrowError) -> ArrowArray {
        switch values {
        case .mapped(let array): array.slice(offset: rows.lowerBound, length: rows.count)
        case .compressed(let stored): try stored.array(rows)
        case .constant(let fill): try fill.shared(rowCount: rows.count)
        }
    }

    /// The values of some rows: a view of the file if they are stored plain and uncompressed.
    package func array(_ rows: Range<Int>) throws(ArrowError) -> ArrowArray {
        try decode(stored(rows))
    }

    /// The values of scattered rows, in the given order.
    ///
    /// - Parameter hull: A range that contains all rows.
    func array(taking rows: [Int], within hull: Range<Int>) throws(ArrowError) -> ArrowArray {
        if let mapped { return try decode(mapped.take(rows: rows)) }
        if case .constant = values { return try stored(0..<rows.count) }
        guard hull.count / Self.scatteredDistance >= rows.count, !rows.isEmpty else {
            return try decode(stored(hull).take(rows: rows.map { $0 - hull.lowerBound }))
        }
        var single: [ArrowArray] = []
        for row in rows { single.append(try stored(row..<row + 1)) }
        return try decode(.concatenate(single))
    }

    /// The same for ascending rows, at least one. Neighbouring rows may be a view of the file.
    func array(takingAscending rows: [Int]) throws(ArrowError) -> ArrowArray {
        let hull: Range<Int> = rows[0]..<rows[rows.count - 1] + 1
        return hull.count == rows.count ? try array(hull) : try array(taking: rows, within: hull)
    }

    /// Decodes the fixed-width values of the same rows into the caller's memory. Unless they are compressed, no array is created.
    ///
    /// - Returns: The positions of the nulls among the rows.
    func writeNumbers(takingAscending rows: [Int], to target: UnsafeMutableRawPointer)
        throws(ArrowError) -> [Int]
    {
        guard case .mapped(let stored) = values else {
            return try EncodedColumn(array(takingAscending: rows))
                .writeNumbers(takingAscending: Array(rows.indices), to: target)
        }
        guard let storedWidth = stored.type.byteWidth, let width = type.byteWidth else {
            preconditionFailure("values of \(type) have no fixed width")
        }
        let (offset, length): (Int, Int) = (stored.offset, stored.length)
        let (entries, limit): (ArrowBuffer?, Int) = (dictionary?.values, codeLimit(storedWidth))
        try stored.values.withBase { (base) throws(ArrowError) in
            for (number, row) in rows.enumerated() {
                precondition(row >= 0 && row < length, "no such row in the column")
                let source: UnsafeRawPointer = base + (offset + row) * storedWidth
                let next: UnsafeMutableRawPointer = target + number * width
                guard let entries else {
                    NumberCoding.convert(
                        source, width: storedWidth, to: next, width: width, count: 1)
                    continue
                }
                guard NumberCoding.areCodes(source, width: storedWidth, count: 1, below: limit)
                else { throw .corruptEncoding }
                entries.withBase {
                    NumberCoding.lookUp(
                        source, width: storedWidth, in: $0, stride: width, to: next, width: width,
                        count: 1)
                }
            }
        }
        return stored.nullCount == 0 ? [] : rows.indices.filter { stored.isNull(rows[$0]) }
    }

    // MARK: Decoding

    /// Decodes a result of `stored(_:)`.
    package func decode(_ stored: ArrowArray) throws(ArrowError) -> ArrowArray {
        guard dictionary != nil || stored.type.byteWidth != type.byteWidth else { return stored }
        let buffers: [ArrowBuffer]
        if let width = type.byteWidth {
            let target = RawMemory(byteCount: stored.length * width)
            try writeNumbers(stored, to: target.base, width: width)
            buffers = [target.buffer(byteCount: stored.length * width)]
        } else {
            buffers = try texts(stored)
        }
        return try ArrowArray(
            type: type, length: stored.length, validity: stored.alignedValidity, buffers: buffers,
            validation: .structure)
    }

    /// Decodes fixed-width values into the caller's memory.
    ///
    /// - Parameters:
    ///   - stored: A result of `stored(_:)`, or a slice of one.
    ///   - width: The bytes to write per value: those of the type, or fewer to truncate a decimal.
    package func writeNumbers(_ stored: ArrowArray, to target: UnsafeMutableRawPointer, width: Int)
        throws(ArrowError)
    {
        guard let storedWidth = stored.type.byteWidth, let stride = type.byteWidth, width <= stride
        else { preconditionFailure("values of \(type) can't be written in \(width) bytes") }
        guard let dictionary else {
            return stored.values.withBase {
                NumberCoding.convert(
                    $0 + stored.offset * storedWidth, width: storedWidth, to: target, width: width,
                    count: stored.length)
            }
        }
        try withCodes(stored) { codes, codeWidth in
            dictionary.values.withBase {
                NumberCoding.lookUp(
                    codes, width: codeWidth, in: $0, stride: stride, to: target, width: width,
                    count: stored.length)
            }
        }
    }

    /// Writes each row's position in the dictionary. The position of a null row is the dictionary's length.
    ///
    /// - Parameter stored: A result of `stored(_:)`, or a slice of one.
    package func writeCodes(_ stored: ArrowArray, to target: UnsafeMutablePointer<UInt32>)
        throws(ArrowError)
    {
        try withCodes(stored) { codes, width in
            NumberCoding.convert(codes, width: width, to: target, width: 4, count: stored.length)
        }
        guard let validity = stored.validity, let dictionary else { return }
        let (first, null) = (stored.offset, UInt32(dictionary.length))
        validity.withBase { bits in
            for row in 0..<stored.length {
                let byte: UInt8 = bits[(first &+ row) >> 3, as: UInt8.self]
                target[row] = byte &>> UInt8((first &+ row) & 7) & 1 == 0 ? null : target[row]
            }
        }
    }

    /// Calls `body` with the codes and their width, after checking that the dictionary has all of them.
    @inline(__always)
    private func withCodes<Result>(_ stored: ArrowArray, _ body: (UnsafeRawPointer, Int) -> Result)
        throws(ArrowError) -> Result
    {
        let width: Int = stored.type == .int8 ? 1 : 2
        let limit: Int = codeLimit(width)
        return try stored.values.withBase { (base) throws(ArrowError) in
            let codes: UnsafeRawPointer = base + stored.offset * width
            guard NumberCoding.areCodes(codes, width: width, count: stored.length, below: limit)
            else { throw .corruptEncoding }
            return body(codes, width)
        }
    }

    /// The number of valid codes of a width. Larger codes would be negative.
    private func codeLimit(_ width: Int) -> Int {
        dictionary.map { min($0.length, 1 << (8 * width - 1)) } ?? 0
    }

    /// The offsets and bytes of variable-length values.
    private func texts(_ stored: ArrowArray) throws(ArrowError) -> [ArrowBuffer] {
        guard let dictionary, case .variable(let offsetWidth) = StoredLayout(type) else {
            throw .corruptEncoding
        }
        let buffers: [ArrowBuffer]? = try withCodes(stored) { codes, width in
            let texts = DictionaryTexts(dictionary: dictionary, codes: codes, count: stored.length)
            return switch (width, offsetWidth) {
            case (1, 4): texts.expand(UInt8.self, Int32.self)
            case (1, _): texts.expand(UInt8.self, Int64.self)
            case (_, 4): texts.expand(UInt16.self, Int32.self)
            default: texts.expand(UInt16.self, Int64.self)
            }
        }
        guard let buffers else { throw .corruptEncoding }
        return buffers
    }

    // MARK: Keys

    /// Appends the key bytes of a row, without decoding the column.
    func appendKeyBytes(_ row: Int, to key: inout [UInt8]) throws(ArrowError) {
        if let mapped, mapped.nullCount == 0, dictionary == nil, mapped.type.byteWidth == nil {
            return mapped.appendKeyBytes(row, to: &key)
        }
        guard let mapped, mapped.nullCount == 0, let width = mapped.type.byteWidth else {
            let value: ArrowArray = try array(row..<row + 1)
            guard value.nullCount == 0 else { throw .corruptEncoding }
            return value.appendKeyBytes(0, to: &key)
        }
        guard dictionary != nil || width != type.byteWidth else {
            return mapped.appendKeyBytes(row, to: &key)
        }
        guard dictionary != nil || type.integerSignedness != nil else {
            return try array(row..<row + 1).appendKeyBytes(0, to: &key)
        }
        let position: Int = mapped.offset + row
        let number: Int =
            switch width {
            case 1: Int(mapped.values.load(Int8.self, at: position))
            case 2: Int(mapped.values.load(Int16.self, at: position))
            default: Int(mapped.values.load(Int32.self, at: position))
            }
        if let dictionary {
            guard number >= 0, number < dictionary.length else { throw .corruptEncoding }
            return dictionary.appendKeyBytes(number, to: &key)
        }
        let keyWidth: Int = type.byteWidth ?? 8
        let signBit: UInt64 = type.integerSignedness == true ? 1 << 63 : 0
        let bits: UInt64 = UInt64(truncatingIfNeeded: number) << (64 - 8 * keyWidth) ^ signBit
        withUnsafeBytes(of: bits.bigEndian) {
            key.append(contentsOf: UnsafeRawBufferPointer(rebasing: $0[..<keyWidth]))
        }
    }
}

/// Expands codes that are within a dictionary of variable-length values.
private struct DictionaryTexts {
    /// Short values are copied as one block, which needs no branch on their length.
    private typealias Block = SIMD4<UInt64>

    let dictionary: ArrowArray
    let codes: UnsafeRawPointer
    let count: Int

    /// The offsets and bytes; nil if the dictionary is corrupt.
    @inline(__always)
    func expand<
        Code: FixedWidthInteger & BitwiseCopyable, Offset: FixedWidthInteger & BitwiseCopyable
    >(_: Code.Type, _: Offset.Type) -> [ArrowBuffer]? {
        let blockByteCount: Int = MemoryLayout<Block>.size
        let offsetsByteCount: Int = (count + 1) * MemoryLayout<Offset>.size
        let offsets = RawMemory(byteCount: offsetsByteCount)
        let (ends, entries) = (offsets.base, padded(by: blockByteCount))
        let (entriesByteCount, readable) = (dictionary.values.count, entries.count)
        return dictionary.offsets.withBase { starts in
            var total: Int = 0
            ends.store(Offset(0), at: 0)
            for row in 0..<count {
                let code = Int(codes[row, as: Code.self])
                let start = Int(starts[code, as: Offset.self])
                let length: Int = Int(starts[code &+ 1, as: Offset.self]) &- start
                guard start >= 0, length >= 0, length <= DictionaryBuilder.valueByteCountMax,
                    length <= entriesByteCount &- start
                else { return nil }
                total &+= length
                ends.store(Offset(truncatingIfNeeded: total), at: row &+ 1)
            }
            let values = RawMemory(byteCount: total + blockByteCount)
            let target: UnsafeMutableRawPointer = values.base
            entries.withBase { entries in
                var position: Int = 0
                for row in 0..<count {
                    let start = Int(starts[Int(codes[row, as: Code.self]), as: Offset.self])
                    let end = Int(UnsafeRawPointer(ends)[row &+ 1, as: Offset.self])
                    if end &- position <= blockByteCount, start &+ blockByteCount <= readable {
                        (target + position).storeBytes(
                            of: (entries + start).loadUnaligned(as: Block.self), as: Block.self)
                    } else {
                        (target + position).copyMemory(
                            from: entries + start, byteCount: end &- position)
                    }
                    position = end
                }
            }
            return [offsets.buffer(byteCount: offsetsByteCount), values.buffer(byteCount: total)]
        }
    }

    /// The dictionary's bytes, followed by zeros if it is so small that much of it is near its end.
    private func padded(by byteCount: Int) -> ArrowBuffer {
        guard dictionary.values.count <= count else { return dictionary.values }
        return ArrowBuffer(dictionary.values.bytes + [UInt8](repeating: 0, count: byteCount))
    }
}
