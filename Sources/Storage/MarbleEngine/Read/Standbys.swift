internal import MarbleDB
internal import MarbleReplication

/// Decides which shards of a read get a *standby*: a second holder in the cut, which takes over if the first one fails.
///
/// Tables keep no row versions, so a holder can't join a cut later. A standby costs a round trip, so only long reads get them.
enum Standbys {
    /// How long a read waits for a standby to open the cut, before it continues without it.
    static let timeout = Duration.seconds(1)
    /// Holders send less than this without waiting for the client, so they can hardly fail in the middle of it.
    static let byteCountMin = 4 << 20

    /// Whether another replica can continue a request at any row.
    static func canResume(_ request: ScanRequest, isKeyed: Bool) -> Bool {
        let hasOneState = request.pinnedIndex != nil || request.consistency != .stale
        return hasOneState && !request.isExplained && !(isKeyed && request.isUnordered)
    }

    /// The remote shards of a long read that only one of the holders has.
    ///
    /// - Parameter holdings: what the other nodes of the cut have of the table.
    static func shards(
        for request: ScanRequest, isKeyed: Bool, _ demand: ShardDemand, holdings: [ShardHolding]
    ) -> ShardSet {
        // A condition that fixes the partition key is typically a lookup.
        let isLookup = request.condition != nil && demand.needed.count < demand.shardCount
        guard canResume(request, isKeyed: isKeyed), !isLookup else { return [] }
        let holdings = holdings.filter { $0.shardCount == demand.shardCount }
        var (single, rowCount, byteCount): (ShardSet, Int, Int) = ([], 0, 0)
        for shard in demand.missing.shards {
            let sizes = holdings.compactMap { $0.sizes[shard] }
            single[shard] = sizes.count == 1
            rowCount += sizes.first?.rowCount ?? 0
            byteCount += sizes.first?.byteCount ?? 0
        }
        let wantedCount = request.limit.map { Double($0) + Double(request.offset) } ?? .infinity
        let share = min(1, wantedCount / Double(max(rowCount, 1)))
        return share * Double(byteCount) >= Double(byteCountMin) ? single : []
    }
}
