/// Divides a node's memory budget among its consumers (`docs/internals/memory.md`). No replicated decision depends on it.
package struct MemoryBudget: Sendable, Equatable {
    package let byteCount: Int

    /// Stream windows, the buffers of flushes, the change history, and the rest of the process.
    private static let fixedByteCount: Int = 256 << 20

    /// What the budget has beyond the smallest one.
    private var surplus: Int { byteCount - DatabaseConfiguration.memoryByteCountMin }

    /// At this size of all memtables, sealed or not, writes are no faster than flushes. A snapshot can retain as much again.
    var unflushedByteCountMax: Int { (byteCount - Self.fixedByteCount) / 2 }

    /// What the definitions of all tables may take. At the smallest budget, it fits 10,000 tables of 20 columns.
    var definitionByteCountMax: Int { byteCount / 4 }

    /// The drafts of a transaction spill at this size.
    var draftByteCountMax: Int { byteCount / 16 }

    /// A scratch table spills at this size while it is written.
    var scratchByteCountMax: Int { byteCount / 32 }

    /// What the complete scratch tables of all refreshes may keep in memory together.
    var retainedScratchByteCountMax: Int { (16 << 20) + surplus / 8 }

    /// What finished refreshes may keep in memory together while they wait for other views.
    var waitingResultByteCountMax: Int { byteCount / 8 }

    /// How many views a node evaluates at once. Their drafts and scratch tables then take at most three eighths of the budget.
    package var refreshCountMax: Int { min(max(byteCount / (256 << 20), 4), 16) }

    /// How many sealed rows a large refresh may keep in memory, instead of waiting for their flush.
    var refreshSealedByteCountMax: Int { surplus / 4 }

    /// The size of the account that clients reserve memory from. It grows faster until it has room for the largest batch.
    package var accountByteCount: Int {
        (320 << 20) + (min(surplus, 1 << 30) / 4 + surplus / 4) * 3
    }

    /// Arrow buffers beyond this total overflow to files. The rest is for messages, indexes and the process itself.
    package var bufferByteCountMax: Int { (byteCount / 16 + accountByteCount / 16) * 7 }

    // MARK: Freed memory

    /// The freed memory that each arena of the allocator may keep at its end.
    package var arenaByteCountMax: Int { min((4 << 20) + surplus / 16, 256 << 20) }

    /// A process that uses more memory returns what is freed to the system.
    var trimByteCount: Int { byteCount / 8 * 5 }

    /// How long a process that uses so much memory needs at least to reach `trimByteCount`, at 2 GB/s.
    func checkInterval(atByteCount used: Int) -> Duration {
        .milliseconds(min(max((trimByteCount - used) / 2_000_000, 50), 1000))
    }
}
