package import MarbleArrow

/// A set of primary keys, compared exactly as a table compares them.
package struct KeySet: Sendable {
    private let keys: ChunkKeys
    private let order: KeyOrder
    /// The range of the keys' prefixes, which rules out most other keys without a search.
    private let prefixes: ClosedRange<UInt64>

    /// - Parameter batch: the key columns in key order, with at least one row and no nulls.
    package init(_ batch: ArrowRecordBatch) {
        precondition(batch.rowCount > 0, "a key set needs at least one key")
        keys = ChunkKeys(of: batch, columns: Array(batch.columns.indices))
        order = KeyOrder(sorting: keys)
        prefixes = keys.prefix(order.row(at: 0))...keys.prefix(order.row(at: keys.count - 1))
    }

    /// Whether the set contains the key of any row of a batch.
    ///
    /// - Parameter batch: the key columns in key order, with the set's types and no nulls.
    package func intersects(_ batch: ArrowRecordBatch) -> Bool {
        guard batch.rowCount > 0 else { return false }
        let others = ChunkKeys(of: batch, columns: Array(batch.columns.indices))
        return (0..<others.count).contains { row in
            prefixes.contains(others.prefix(row)) && others.withKey(row) { contains($0) }
        }
    }

    private func contains(_ key: UnsafeRawBufferPointer) -> Bool {
        var (low, high) = (0, keys.count)
        while low < high {
            let middle = (low + high) / 2
            let comparison = keys.withKey(order.row(at: middle)) { ChunkKeys.compare($0, key) }
            if comparison == 0 { return true }
            if comparison < 0 { low = middle + 1 } else { high = middle }
        }
        return false
    }
}

extension TableCapture {
    /// A capture without rows.
    package static var empty: TableCapture { TableCapture() }
}
