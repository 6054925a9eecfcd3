import MarbleArrow
import MarbleQuery

extension RowChunk {
    /// The chunk with only those live rows that match.
    func selecting(_ condition: RowCondition?) throws(StoreError) -> RowChunk {
        guard let condition, liveCount > 0 else { return self }
        var kept = self
        // An index lookup leaves few rows of a chunk.
        guard liveCount * 32 > rowCount else {
            var live: [Int] = []
            forEachLiveRun { live += $0 }
            let words: [UInt64] = condition.select(
                in: try rows.take(live, columns: condition.columns)
            ).words
            kept.keep(
                live.indices.filter { words[$0 >> 6] >> UInt64($0 & 63) & 1 == 1 }.map { live[$0] })
            return kept
        }
        kept.keep(try rows.checked(columns: condition.columns).matches(of: condition))
        return kept
    }
}

extension CheckedRows {
    /// One bit per row, set if the row matches.
    fileprivate func matches(of condition: RowCondition) throws(StoreError) -> [UInt64] {
        switch self {
        case .plain(let batch): return condition.select(in: batch).words
        case .encoded(let encoded):
            // Numbers are decoded and compared faster than their codes are looked up.
            guard condition.columns.count == 1, let position = condition.columns.first,
                let dictionary = encoded[position].dictionary, dictionary.length > 0,
                dictionary.type.byteWidth == nil
            else {
                return condition.select(in: try read(condition.columns, rows: 0..<encoded.rowCount))
                    .words
            }
            return try encoded.decoding { () throws(ArrowError) in
                try encoded.matches(of: condition, at: position, dictionary)
            }
        }
    }
}

extension CheckedRows.EncodedRows {
    /// Evaluates a condition on one column once per value of its dictionary, and once for null.
    fileprivate func matches(of test: RowCondition, at position: Int, _ dictionary: ArrowArray)
        throws(ArrowError) -> [UInt64]
    {
        let null = try ArrowArray(
            type: dictionary.type, length: 1, validity: ArrowBuffer([0]),
            buffers: Array(dictionary.buffers.dropFirst()), validation: .structure)
        var passes: [UInt8] = []
        for values in [dictionary, null] {
            let selected: [UInt64] = test.select(
                in: try ArrowRecordBatch(
                    placing: [position: values], among: position + 1, rowCount: values.length)
            ).words
            passes += (0..<values.length).map { UInt8(selected[$0 >> 6] >> UInt64($0 & 63) & 1) }
        }
        let codes = UnsafeMutablePointer<UInt32>.allocate(capacity: rowCount)
        defer { codes.deallocate() }
        try self[position].writeCodes(self[position].stored(0..<rowCount), to: codes)
        return passes.withUnsafeBufferPointer { passes in
            stride(from: 0, to: rowCount, by: 64).map { first in
                var word: UInt64 = 0
                for bit in 0..<min(64, rowCount - first) {
                    word |= UInt64(passes[Int(codes[first &+ bit])]) &<< UInt64(bit)
                }
                return word
            }
        }
    }
}
