import MarbleStore

/// Memory that its user can do without. The function takes the wanted total, and returns how much of it is granted. The memory is
/// released with the function.
package typealias MemoryLease = @Sendable (_ byteCount: Int) -> Int

/// Where a subscriber keeps its scratch tables: in memory as far as the node grants it, and otherwise in temporary files.
package struct SubscriberScratch: Sendable {
    /// The memory of one scratch table.
    struct Space: Sendable {
        fileprivate let storage: DraftStorage
        fileprivate let lease: MemoryLease

        /// Call this after adding rows.
        func spillIfDue(_ rows: inout SpillingRows) throws(StoreError) {
            try storage.spillIfDue(&rows)
            guard !fits(rows.memoryByteCount) else { return }
            try storage.spill(&rows)
            _ = lease(0)
        }

        /// Sets the size of the table, and returns false if the table must leave the memory.
        func fits(_ byteCount: Int) -> Bool {
            lease(byteCount) == byteCount || byteCount < SubscriberScratch.spilledByteCountMin
        }
    }

    /// Smaller tables aren't worth a file.
    private static let spilledByteCountMin: Int = 128 << 10

    private let storage: DraftStorage
    private let makeLease: @Sendable () -> MemoryLease

    package init(in database: Database, makeLease: @escaping @Sendable () -> MemoryLease) {
        storage = database.drafting
        self.makeLease = makeLease
    }

    func makeSpace() -> Space { Space(storage: storage, lease: makeLease()) }
}
