internal import MarbleDB
internal import MarbleReplication

/// Keeps the changes that a subscriber is being sent within the allowance of its read.
struct ChangeMemory {
    let allowance: (any ReadAllowance)?
    /// Whether the changes are netted, which copies and sorts them.
    let isNetted: Bool

    /// A larger entry is reserved once for all its subscribers.
    private static let sharedByteCountMin: Int = 256 << 10
    private static let batchByteCountMax: Int = 2 << 20
    /// Netting holds so many batches besides its scratch tables.
    private static let nettedBatchCount: Int = 2

    /// The size of the parts in which a window is sent.
    func partByteCount(of window: ChangeWindow) -> Int {
        let wanted = min(window.byteCount, ChangeSubscription.byteCountMax)
        return allowance?.plan(batchByteCount: wanted) ?? wanted
    }

    /// Reserves a window of this node's history, which keeps its rows in memory even if the history discards them.
    ///
    /// - Returns: what the caller must keep until it has sent the window.
    func reserve(_ window: ChangeWindow, of table: String, partByteCount: Int) async throws -> (
        any Sendable
    )? {
        guard let allowance else { return nil }
        var ownByteCount = window.byteCount
        var shared: (any Sendable)?
        // Each subscriber fetches its own copy of other nodes' rows.
        if case let entry = window.lastEntry, entry.byteCount >= Self.sharedByteCountMin,
            window.gap == nil
        {
            shared = try await allowance.share(
                entry: entry.index, of: table, byteCount: entry.byteCount)
            ownByteCount -= entry.byteCount
        }
        let heldByteCount = charge(for: ownByteCount) + nettingByteCount(for: window.byteCount)
        if !allowance.tryHold(batchByteCount: partByteCount, besides: heldByteCount) {
            try await allowance.wait()
        }
        return shared
    }

    /// Reserves changes of a size that the subscriber has yet to read.
    func reserve(byteCount: Int) async throws {
        if !tryHold(byteCount) { try await allowance?.wait() }
    }

    /// Like `JournalReader.fill`. If the rows don't fit, it discards them, waits for memory, and returns nil.
    func fill(_ merge: inout JournalMerge, _ search: inout ShardSearch) async throws -> ShardSet? {
        let before = merge
        let missing = try await JournalReader.fill(&merge, &search)
        if tryHold(merge.byteCount) { return missing }
        merge = before
        try await allowance?.wait()
        return nil
    }

    /// Reserves changes of a size if they fit at once.
    func tryHold(_ byteCount: Int) -> Bool {
        allowance?.tryHold(
            batchByteCount: min(byteCount, Self.batchByteCountMax),
            besides: charge(for: byteCount) + nettingByteCount(for: byteCount)) ?? true
    }

    /// What is reserved for changes of a size. Small ones skip the limit's lock.
    private func charge(for byteCount: Int) -> Int {
        guard byteCount > ChangeSubscription.byteCountMax, let allowance else { return byteCount }
        return min(byteCount, allowance.changeByteCountMax)
    }

    private func nettingByteCount(for byteCount: Int) -> Int {
        isNetted ? Self.nettedBatchCount * min(byteCount, Self.batchByteCountMax) : 0
    }
}
