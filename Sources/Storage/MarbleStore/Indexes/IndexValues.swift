package import MarbleArrow

/// The values of an index's columns in the rows of a batch, as key bytes (`docs/formats/keys.md`).
///
/// Values that SQL considers equal have equal bytes: a negative zero is encoded as zero, and all NaNs as one.
struct IndexValues {
    private let columns: [ArrowArray]
    private let nullable: [ArrowArray]
    let rowCount: Int

    init(of batch: ArrowRecordBatch, columns positions: [Int]) {
        columns = positions.map { batch.columns[$0] }
        nullable = columns.filter { $0.nullCount > 0 }
        rowCount = batch.rowCount
    }

    /// The bytes of a row's value; nil if one of its columns is null.
    subscript(row: Int) -> [UInt8]? {
        var bytes: [UInt8] = []
        return encode(row, into: &bytes) ? bytes : nil
    }

    /// Appends the hashes of the rows without nulls as ranks, and numbers the rows from `firstRow` on.
    func appendHashes(to entries: inout [RankedRow], firstRow: Int = 0) {
        if columns.count == 1, nullable.isEmpty, !columns[0].type.isFloatingPoint,
            let (keys, width) = columns[0].fixedWidthKeys
        {
            return keys.withUnsafeBytes { keys in
                for row in 0..<rowCount {
                    let hash: UInt32 = Self.hash(
                        UnsafeRawBufferPointer(rebasing: keys[row * width..<(row + 1) * width]))
                    entries.append(RankedRow(rank: UInt64(hash), row: UInt32(firstRow + row)))
                }
            }
        }
        var bytes: [UInt8] = []
        for row in 0..<rowCount where encode(row, into: &bytes) {
            entries.append(RankedRow(rank: UInt64(Self.hash(bytes)), row: UInt32(firstRow + row)))
        }
    }

    /// The hash that index files are made of: the same in all versions.
    @inline(__always)
    static func hash(_ value: [UInt8]) -> UInt32 { value.withUnsafeBytes { hash($0) } }

    @inline(__always)
    private static func hash(_ value: UnsafeRawBufferPointer) -> UInt32 {
        UInt32(truncatingIfNeeded: ChunkKeys.storedHash(of: value) >> 32)
    }

    @inline(__always)
    private func encode(_ row: Int, into bytes: inout [UInt8]) -> Bool {
        if nullable.contains(where: { $0.isNull(row) }) { return false }
        bytes.removeAll(keepingCapacity: true)
        for column in columns {
            let start: Int = bytes.count
            column.appendKeyBytes(row, to: &bytes)
            guard column.type.isFloatingPoint, case .double(let number) = column.value(at: row),
                number == 0 || number.isNaN
            else { continue }
            for position in start..<bytes.count { bytes[position] = number.isNaN ? 0xFF : 0 }
            bytes[start] |= 0x80
        }
        return true
    }
}

extension ArrowType {
    /// Whether values with different bytes can be equal.
    package var isFloatingPoint: Bool {
        switch self {
        case .float16, .float32, .float64: true
        default: false
        }
    }
}
