import MarbleEnvironment
import MarbleStore

/// The limits of a database. Limits that affect the result of `apply` must be the same on all
/// nodes.
public struct DatabaseConfiguration: Sendable {
    /// The maximum size of a written batch (Arrow metadata and body), in bytes.
    public var batchByteCountMax = 64 << 20
    /// The maximum size in bytes of a batch that is written as a single log entry, if lower than
    /// the batch limit. Larger batches are split across several entries.
    public var entryByteCountMax: Int?
    /// The maximum encoded size of a batch that a scan returns, in bytes; a single row may exceed
    /// it. Flight clients in some languages reject messages larger than 4 MiB.
    public var scanBatchByteCountMax = (4 << 20) - (64 << 10)
    /// The maximum number of rows in a batch that a scan returns.
    public var scanBatchRowCountMax = 65536
    /// The approximate memory budget for writes and for the refreshes of materialized views, in
    /// bytes, or nil for a quarter of the machine's memory. The minimum is 512 MiB. Writes are
    /// throttled before the budget is exceeded.
    public var memoryByteCountMax: Int?
    /// The approximate memory budget for the recent changes that subscribers can replay, in bytes.
    public var changesByteCountMax = 64 << 20
    /// The maximum size of the rows that one statement or transaction writes, in bytes.
    public var transactionByteCountMax: Int = 64 << 30
    /// In a distributed database, the holders of shards refresh a view once its partitioned sources have so many bytes of changes.
    public var shardRefreshByteCountMin: Int = 256 << 10
    /// A smaller table is checked against a new `UNIQUE` constraint while writes wait.
    package var preparedUniqueRowCountMin: Int = UniquePreparation.promptRowCountMax + 1
    /// With more named positions, commands apply the limits per schema. It is well below the shared limit, which other
    /// commands may be about to reach.
    package var sharedPositionCountMax: Int = PositionUsage.budget.count / 2
    /// The maximum number of tables. Must be the same on all nodes.
    public var tableCountMax = 10_000
    /// The maximum number of sessions retained; the least recently used are evicted. Must be the
    /// same on all nodes.
    public var sessionCountMax = 4096
    /// The minimum number of write outcomes retained per session. Must be the same on all nodes.
    public var sessionOutcomeCountMin = 1024
    /// The maximum number of write outcomes retained across all sessions. Must be the same on all
    /// nodes.
    public var outcomeCountMax = 1_000_000

    /// The file in which a node keeps `EffectiveEntries` across restarts; nil for none.
    package var effectiveEntriesPath: String?
    /// The clock by which pins and holds of changes expire.
    package var now: @Sendable () -> ContinuousClock.Instant = { .now }

    /// Creates a configuration with the default limits.
    public init() {}

    /// The least memory that a database needs, as all nodes seal tables at the same entries.
    package static let memoryByteCountMin = 512 << 20

    /// How many bytes of rows may be in memory, whether the limit is given or not.
    package var memoryByteCount: Int {
        max(memoryByteCountMax ?? Int(ProcessMemory.limitByteCount / 4), Self.memoryByteCountMin)
    }

    var budget: MemoryBudget { MemoryBudget(byteCount: memoryByteCount) }

    /// The limit of a scan's batches, less what Arrow's metadata and padding take.
    func scanLimit(columnCount: Int) -> ScanBatchLimit {
        let perColumn = 512
        let byteCount = scanBatchByteCountMax - 512 - columnCount * perColumn
        return ScanBatchLimit(
            rowCount: max(scanBatchRowCountMax, 1), byteCount: max(byteCount, 1))
    }
}
