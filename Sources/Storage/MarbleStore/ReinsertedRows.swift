package import MarbleArrow

/// Finds the inserted rows whose keys an earlier write of the same sequence has deleted. It needs no table.
package enum ReinsertedRows {
    /// Returns the positions of those rows, for each write.
    ///
    /// - Parameter writes: each with the key's columns only, in key order.
    /// - Throws: `keyExists` or `keyRepeats` if the sequence inserts a key that it has written, and not deleted since.
    package static func find(in writes: [(keys: ArrowRecordBatch, change: StagedChange)])
        throws(StoreError) -> [Set<Int>]
    {
        var builder = ChunkKeysBuilder()
        var starts: [Int] = [0]
        for (batch, _) in writes {
            let keys = ChunkKeys(of: batch, columns: Array(batch.columns.indices))
            for row in 0..<keys.count { builder.append(keys, row: row) }
            starts.append(starts[starts.count - 1] + keys.count)
        }
        func locate(_ number: Int) -> (write: Int, row: Int) {
            let write: Int = starts.indices.partitionPoint { starts[$0] > number } - 1
            return (write, number - starts[write])
        }
        var rows = [Set<Int>](repeating: [], count: writes.count)
        for pair in builder.finish().repeated {
            let (earlier, later) = (locate(pair.earlier), locate(pair.later))
            guard case .insert = writes[later.write].change else { continue }
            guard case .delete = writes[earlier.write].change else {
                let keys: ArrowRecordBatch = writes[later.write].keys
                let key: String = keys.shownKey(later.row, Array(keys.columns.indices))
                throw earlier.write == later.write
                    ? KeyedTable.keyRepeats(later.row, earlier.row, key)
                    : KeyedTable.keyExists(later.row, key)
            }
            rows[later.write].insert(later.row)
        }
        return rows
    }
}
