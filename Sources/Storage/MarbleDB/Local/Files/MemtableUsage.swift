import MarbleStore

/// The size of all memtables on the node that holds the most shards. It is the same on all nodes, because it decides when tables
/// are sealed.
struct MemtableUsage {
    var scale: MemtableScale = .one
    /// Of all shards of the tables that are spread evenly. It isn't scaled, so it stays valid when the scale changes.
    private var spreadByteCount: Int = 0
    /// Of the tables whose rows may all be on one node.
    private var otherByteCount: Int = 0

    var byteCount: Int { otherByteCount + scale.share(of: spreadByteCount) }

    /// The sum of all growth since this node started.
    private(set) var addedByteCount: Int = 0
    /// How much of that growth is known to have left this node's memtables.
    private var removedByteCount: Int = 0

    /// An upper bound for the rows that are still in memory. Unlike `byteCount`, it omits the overwritten and expired rows that
    /// were freed, so it differs between nodes.
    var heldByteCount: Int { min(byteCount, max(addedByteCount - removedByteCount, 0)) }

    /// Records the actual size of the memtables.
    ///
    /// - Parameter added: `addedByteCount` before the measurement began.
    mutating func noteMeasurement(byteCount: Int, afterAdding added: Int) {
        removedByteCount = added - byteCount
    }

    /// - Parameter byteCount: the change of the table's `memoryByteCount`.
    mutating func add(_ byteCount: Int, of table: Table) {
        addedByteCount += max(byteCount, 0)
        if Self.isSpread(table) {
            spreadByteCount += byteCount
        } else {
            otherByteCount += byteCount
        }
    }

    /// What a table contributes to `byteCount`.
    func byteCount(of table: Table) -> Int {
        let byteCount: Int = table.store.changes.memoryByteCount
        return Self.isSpread(table) ? scale.share(of: byteCount) : byteCount
    }

    private static func isSpread(_ table: Table) -> Bool {
        table.partitioned?.isSpreadEvenly == true
    }
}
