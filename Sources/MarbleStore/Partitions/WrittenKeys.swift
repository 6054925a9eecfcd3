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
        defer { hashes.formUnion(added) }
        return added.contains(where: hashes.contains)
    }
}
