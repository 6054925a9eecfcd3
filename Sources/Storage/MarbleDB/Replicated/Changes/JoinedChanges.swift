import MarbleArrow
import MarbleRaft
import MarbleReplication
import MarbleStore

/// The upserts of consecutive entries, whose rows are in one batch per shard.
struct JoinedChanges: Sendable {
    struct Entry: Sendable {
        var index: RaftIndex
        var shard: Int
        /// In the shard's batch.
        var rows: Range<Int>
        /// As `TableChange.byteCount`.
        var byteCount: Int
    }

    /// Of the shards that this node has.
    var pieces: [JoinedRows]
    /// At least one.
    var entries: [Entry]
    /// As `TableChange.shardCount`.
    var shardCount: Int

    func change(_ entry: Entry) -> TableChange {
        var change = TableChange(
            index: entry.index, operation: .upsert, batches: [], byteCount: entry.byteCount,
            shardCount: shardCount)
        guard let piece = pieces.first(where: { $0.shard == entry.shard }) else {
            change.missingShards = ShardSet(shard: entry.shard)
            return change
        }
        change.batches = [piece.rows.slice(offset: entry.rows.lowerBound, length: entry.rows.count)]
        if shardCount > 0 { change.batchShards = [entry.shard] }
        return change
    }
}
