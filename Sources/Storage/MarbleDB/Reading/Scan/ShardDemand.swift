import MarbleQuery
package import MarbleReplication
import MarbleStore

/// The shards of a partitioned table that a read needs.
package struct ShardDemand: Sendable, Equatable {
    package let shardCount: Int
    /// The shards that the request selects, and that can have rows which meet its condition.
    package let needed: ShardSet
    /// Those of them that this node doesn't hold.
    package let missing: ShardSet

    /// Nil for a table that isn't partitioned. Throws if the request's shards don't fit the table.
    init?(
        of request: ScanRequest, _ condition: RowCondition?, table: Table, capture: TableCapture
    ) throws(DatabaseError) {
        guard let shards = capture.shards else {
            guard request.shards == nil else {
                throw DatabaseError(
                    .failedPrecondition,
                    "table \"\(table.name)\" is not partitioned; omit \"shards\" and \"shard_count\""
                )
            }
            return nil
        }
        let count = shards.captures.count
        var needed = ShardSet.all(count)
        if let selection = request.shards {
            guard let selected = selection.shards(inMapOf: count) else {
                throw DatabaseError(
                    .invalidArgument,
                    "\"shard_count\" in the ticket is \(selection.shardCount), but table \"\(table.name)\" has \(count) shards; specify \(count), or the count from before a split"
                )
            }
            needed = selected
        }
        if let condition,
            let matching = shards.shards(matching: condition, keyColumns: table.keyPositions)
        {
            needed.formIntersection(ShardSet(shards: matching))
        }
        shardCount = count
        self.needed = needed
        missing = needed.intersection(capture.missingShards)
    }
}

extension DatabaseError {
    /// The error of a local read that needs shards which are on other nodes.
    static func notHeld(_ shards: ShardSet, of table: Table) -> DatabaseError {
        DatabaseError(
            .failedPrecondition,
            "this node doesn't hold \(shards) of table \"\(table.name)\"; read the table through a Flight client",
            reason: .shardUnavailable)
    }
}
