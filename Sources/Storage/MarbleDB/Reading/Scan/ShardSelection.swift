import MarbleJSON
package import MarbleReplication

/// Some shards of a partitioned table: `"shards"` and `"shard_count"` in a ticket.
package struct ShardSelection: Sendable, Equatable {
    package var shards: ShardSet
    /// The number of shards in the map that `shards` refers to. The table may have been split since.
    package var shardCount: Int

    package init(_ shards: ShardSet, of shardCount: Int) {
        self.shards = shards
        self.shardCount = shardCount
    }

    /// Nil if the ticket has neither key.
    init?(shards: JSONValue?, shardCount: Int64?) throws(DatabaseError) {
        if shards == nil, shardCount == nil { return nil }
        guard let shards, let shardCount else {
            throw DatabaseError(
                .invalidArgument,
                "the ticket needs both \"shards\" and \"shard_count\", or neither; the action shard_map returns the shard count"
            )
        }
        guard (1...Int64(ShardPool.countMax)).contains(shardCount) else {
            throw DatabaseError(
                .invalidArgument,
                "\"shard_count\" in the ticket must be from 1 to \(ShardPool.countMax)")
        }
        let values = shards.arrayValue ?? []
        let numbers = values.compactMap(\.integerValue).filter((0..<shardCount).contains)
        guard !numbers.isEmpty, numbers.count == values.count else {
            throw DatabaseError(
                .invalidArgument,
                "\"shards\" in the ticket must be a non-empty array of integers from 0 to \(shardCount - 1)"
            )
        }
        self.init(ShardSet(shards: numbers.map { Int($0) }), of: Int(shardCount))
    }

    /// The ticket's members.
    var json: String {
        let numbers = shards.shards.map(String.init).joined(separator: ", ")
        return "\"shards\": [\(numbers)], \"shard_count\": \(shardCount)"
    }

    /// The same rows as shards of a table's map; nil unless that is this map, or the result of splitting it.
    package func shards(inMapOf count: Int) -> ShardSet? {
        count.isMultiple(of: shardCount) ? shards.converted(from: shardCount, to: count) : nil
    }
}
