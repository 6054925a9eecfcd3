package import MarbleArrow
import MarbleQuery

/// Selects the rows whose value in a column is less than a cut-off. Nulls are never selected.
package struct RowExpiry: Sendable, Equatable {
    package let column: Int
    package let type: ArrowType
    /// In the column's unit.
    package let cutoff: Int64

    /// - Parameter type: a timestamp, a date, `int32`, `int64` or `uint64`.
    package init(column: Int, type: ArrowType, cutoff: Int64) {
        precondition(type.byteWidth == 4 || type.byteWidth == 8, "rows can't expire by \(type)")
        self.column = column
        self.type = type
        self.cutoff =
            type == .uint64
            ? max(cutoff, 0) : type.byteWidth == 4 ? Int64(Int32(clamping: cutoff)) : cutoff
    }

    /// The cut-off as statistics have their bounds.
    private var keyBytes: [UInt8] {
        let width: Int = type.byteWidth ?? 8
        let sign: UInt64 = type == .uint64 ? 0 : 1 << UInt64(8 * width - 1)
        return withUnsafeBytes(of: (UInt64(bitPattern: cutoff) ^ sign).bigEndian) {
            Array($0.suffix(width))
        }
    }

    /// A chunk without the selected rows; nil if none of them is live. A batch of a file is read only if its statistics are
    /// inconclusive.
    fileprivate func apply(to chunk: RowChunk) throws(StoreError) -> RowChunk? {
        guard chunk.liveCount > 0 else { return nil }
        var left: RowChunk = chunk
        if let statistics = chunk.rows.statistics?[column] {
            let bound: [UInt8] = keyBytes
            guard statistics.nullCount < statistics.rowCount,
                statistics.minimum?.lexicographicallyPrecedes(bound) != false
            else { return nil }
            if statistics.nullCount == 0,
                statistics.maximum?.lexicographicallyPrecedes(bound) == true
            {
                left.keep([UInt64]())
                return left
            }
        }
        let values: ArrowArray = try chunk.rows.read(columns: [column]).columns[column]
        left.keep(survivors(in: values))
        return left.liveCount < chunk.liveCount ? left : nil
    }

    /// Whether it selects any value of its column. Values of another width count as selected.
    package func selects(anyOf values: ArrowArray) -> Bool {
        values.type.byteWidth != type.byteWidth
            || survivors(in: values).reduce(0) { $0 + $1.nonzeroBitCount } < values.length
    }

    private func survivors(in values: ArrowArray) -> [UInt64] {
        type == .uint64
            ? Self.survivors(in: values, from: UInt64(cutoff))
            : type.byteWidth == 4
                ? Self.survivors(in: values, from: Int32(cutoff))
                : Self.survivors(in: values, from: cutoff)
    }

    /// One bit per row, set for nulls and for values of at least `cutoff`.
    private static func survivors<Value: FixedWidthInteger & BitwiseCopyable>(
        in array: ArrowArray, from cutoff: Value
    ) -> [UInt64] {
        var words = [UInt64](repeating: 0, count: (array.length + 63) / 64)
        array.values.withUnsafeBytes { bytes in
            for index in words.indices {
                let first: Int = array.offset + index << 6
                var word: UInt64 = 0
                for bit in 0..<min(64, array.length - index << 6) {
                    let value: Value = bytes.loadUnaligned(
                        fromByteOffset: (first + bit) * MemoryLayout<Value>.size, as: Value.self)
                    word |= (value >= cutoff ? 1 : 0) &<< UInt64(truncatingIfNeeded: bit)
                }
                words[index] = word
            }
        }
        guard array.nullCount > 0 else { return words }
        for row in 0..<array.length where array.isNull(row) {
            words[row >> 6] |= 1 << UInt64(row & 63)
        }
        return words
    }
}

extension TableCapture {
    /// Whether an expiry would remove a row.
    package func contains(_ expiry: RowExpiry) throws(StoreError) -> Bool {
        for case .some(let chunk) in chunks where try expiry.apply(to: chunk) != nil { return true }
        return false
    }

    /// How many rows an expiry would remove.
    package func count(_ expiry: RowExpiry) throws(StoreError) -> Int {
        try survivors(of: expiry).reduce(0) {
            $0 + (chunks[$1.place]?.liveCount ?? 0) - $1.chunk.liveCount
        }
    }

    /// The rows that an expiry would remove.
    package func rows(selectedBy expiry: RowExpiry) throws(StoreError) -> TableCapture {
        let selected: [RowChunk] = try survivors(of: expiry).compactMap { place, left in
            guard var chunk = chunks[place] else { return nil }
            if left.liveCount > 0 { chunk.keep(left.deaths(since: chunk)) }
            return chunk
        }
        return TableCapture(chunks: selected, rowCount: selected.reduce(0) { $0 + $1.liveCount })
    }

    /// The chunks that an expiry changes, as they are afterward.
    func survivors(of expiry: RowExpiry) throws(StoreError) -> [(place: Int, chunk: RowChunk)] {
        var survivors: [(place: Int, chunk: RowChunk)] = []
        for case (let place, let chunk?) in chunks.enumerated() {
            if let left = try expiry.apply(to: chunk) { survivors.append((place, left)) }
        }
        return survivors
    }

    /// Puts the result of `survivors(of:)` in place, and returns how many rows that removes.
    mutating func expire(to survivors: [(place: Int, chunk: RowChunk)]) -> Int {
        let before: [Int] = runs.map { liveCount(of: $0) }
        var removedCount: Int = 0
        for (place, chunk) in survivors {
            removedCount += (chunks[place]?.liveCount ?? 0) - chunk.liveCount
            chunks[place] = chunk
        }
        rowCount -= removedCount
        for index in runs.indices {
            let live: Int = liveCount(of: runs[index])
            guard live < before[index] else { continue }
            // The run's other rows are about to expire too, so these don't count toward rewriting it. One dead row remains on
            // the books, which makes a manual compaction purge them.
            let counted: Int = max(runs[index].rowCount - (before[index] - live), live + 1)
            runs[index].rowCount = live == 0 ? 0 : counted
        }
        return removedCount
    }
}
