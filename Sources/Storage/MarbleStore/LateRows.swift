package import MarbleArrow

/// Finds the rows of an upsert that are older than the row which they would replace: the stored one, or an earlier one of the batch.
///
/// A null version is older than any other. Of equal versions, the later write wins.
package enum LateRows {
    /// The batch without its late rows.
    ///
    /// - Parameters:
    ///   - column: the batch's position of the version column.
    ///   - stored: the versions of the existing rows, and for each the row of the batch that has its key.
    package static func removed(
        from batch: ArrowRecordBatch, keyColumns: [Int], column: Int,
        stored: (versions: ArrowArray, rows: [Int])
    )
        throws(ArrowError) -> ArrowRecordBatch
    {
        let versions: ArrowArray = batch.columns[column]
        var (own, other): ([UInt8], [UInt8]) = ([], [])
        func isOlder(_ row: Int, than position: Int, of others: ArrowArray) -> Bool {
            guard !others.isNull(position) else { return false }
            guard !versions.isNull(row) else { return true }
            own.removeAll(keepingCapacity: true)
            other.removeAll(keepingCapacity: true)
            versions.appendKeyBytes(row, to: &own)
            others.appendKeyBytes(position, to: &other)
            return own.lexicographicallyPrecedes(other)
        }
        var isLate: [Bool] = Array(repeating: false, count: batch.rowCount)
        for (position, row) in stored.rows.enumerated() {
            isLate[row] = isOlder(row, than: position, of: stored.versions)
        }
        // The pairs of one key are consecutive, and in the order of the batch.
        var (last, newest): (Int, Int) = (-1, -1)
        for (earlier, later) in ChunkKeys(of: batch, columns: keyColumns).repeated {
            if earlier != last { newest = earlier }
            if isOlder(later, than: newest, of: versions) {
                isLate[later] = true
            } else {
                newest = later
            }
            last = later
        }
        return isLate.contains(true)
            ? try batch.take(rows: isLate.indices.filter { !isLate[$0] }) : batch
    }
}
