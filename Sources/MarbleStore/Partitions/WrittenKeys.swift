package import MarbleArrow

/// The keys of several writes, kept as hashes: a key that wasn't added may rarely seem to be there.
package struct WrittenKeys {
    private var hashes: Set<Int> = []

    package init() {}

    /// Adds the keys of a batch, and returns whether an earlier call may have added one of them.
    ///
    /// - Parameter keyColumns: the positions of the key's columns in the batch, in key order.
    package mutating func add(_ batch: ArrowRecordBatch, keyColumns: [Int]) -> Bool {
        let keys = ChunkKeys(of: batch, columns: keyColumns)
        let added = (0..<keys.count).map { row in
            var hasher = Hasher()
            keys.withKey(row) { hasher.combine(bytes: $0) }
            return hasher.finalize()
        }
        return add(added)
    }

    /// The same for the values of a unique constraint's columns. Those with a null are left out.
    package mutating func add(_ batch: ArrowRecordBatch, uniqueColumns: [Int]) -> Bool {
        let values = IndexValues(of: batch, columns: uniqueColumns)
        return add(
            (0..<values.rowCount).compactMap { row in
                guard let value = values[row] else { return nil }
                var hasher = Hasher()
                hasher.combine(uniqueColumns)
                value.withUnsafeBytes { hasher.combine(bytes: $0) }
                return hasher.finalize()
            })
    }

    private mutating func add(_ added: [Int]) -> Bool {
        defer { hashes.formUnion(added) }
        return added.contains(where: hashes.contains)
    }
}
