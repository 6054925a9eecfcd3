internal import MarbleRaft

/// Entries of a shard that were read from the disk for the root, because they are no longer in memory.
struct LinkedEntryCache {
    /// Consecutive entries. Links mostly ascend, so one read serves several.
    private var entries: [RaftEntry] = []
    private var isReading = false
    private var retryAt: RaftInstant?

    /// Returns a cached entry, and empties the cache after its last one.
    mutating func take(_ link: RaftLink) -> RaftEntry? {
        guard let first = entries.first?.index, link.index >= first,
            link.index - first < entries.count
        else { return nil }
        let entry = entries[Int(link.index - first)]
        if entry.index == entries.last?.index { entries = [] }
        return entry.term == link.term ? entry : nil
    }

    /// Whether a read may begin now. If so, it counts as begun.
    mutating func beginRead(now: RaftInstant) -> Bool {
        guard !isReading, retryAt.map({ $0 <= now }) ?? true else { return false }
        isReading = true
        return true
    }

    /// - Parameter read: nil if the log couldn't be read; the next attempt then waits until `retryAt`.
    mutating func endRead(_ read: [RaftEntry]?, retryAt: RaftInstant) {
        isReading = false
        entries = read ?? []
        self.retryAt = read == nil ? retryAt : nil
    }
}
