import MarbleArrow
package import MarbleRaft
import MarbleReplication
import MarbleStore
package import NIOCore
import Synchronization

/// The part of a snapshot that has some shards of all partitioned tables. Nodes send it to each other for moves and backups.
/// The files that it names stay as long as it does.
package final class ShardSections: Sendable {
    /// What precedes the rows of one table's shard.
    struct Head {
        var shard: Int
        var shardCount: Int
        var writeID: UInt64
        /// `ShardLedger.stepCount`.
        var stepCount: UInt64
        /// Of the rows that aren't in files.
        var rowCount: UInt64
        var table: String
    }

    /// The entry that the rows are as of.
    package let index: RaftIndex
    private let shards: ShardSet
    private let capture: DatabaseCapture
    private let namedFiles = Mutex<[TableFile]>([])

    /// Throws `shardUnavailable` unless the tables have the shards.
    init(_ shards: ShardSet, of state: DatabaseCapture) throws(DatabaseError) {
        var state: DatabaseCapture = state
        state.tables.removeAll { $0.rows.shards == nil }
        state.stagedBatch = nil
        try state.checkIntact()
        for table in state.tables {
            let count = table.rows.shards?.ledger == nil ? 0 : table.rows.shards?.held.count ?? 0
            let missing = shards.subtracting(
                ShardSet.all(count).subtracting(table.rows.missingShards))
            guard missing.isEmpty else { throw .lacks(missing) }
        }
        (index, self.shards, capture) = (state.index, shards, state)
    }

    /// The rows of the shards, by table name.
    package var rowCounts: [String: Int] {
        let counts = capture.tables.map { table in
            (
                table.table.name,
                shards.shards.reduce(0) { $0 + table.rows.byShard[$1].resolvedRowCount }
            )
        }
        return Dictionary(counts) { first, _ in first }
    }

    /// Hands over chunks of at most 4 MiB. Blocks, also until sealed rows are in their files.
    package func write(to sink: (ByteBuffer) throws -> Void) throws {
        for shard in shards.shards {
            let files = try capture.writeSections(of: shard, to: sink)
            namedFiles.withLock { $0 += files }
        }
        try capture.files?.directory.lookups.confirm()
        BufferHeap.shared.verifyOverflow()
    }
}

extension DatabaseError {
    /// This node was asked for shards that it doesn't have.
    static func lacks(_ shards: ShardSet) -> DatabaseError {
        DatabaseError(
            .failedPrecondition, "this node has no current copy of \(shards)",
            reason: .shardUnavailable)
    }
}
