import MarbleArrow
import MarbleReplication
import MarbleStore
import NIOCore

/// What a merge of whole rows has taken from stored rows, such as their identities. The log has only the values for new rows.
struct KeptValues: Sendable, Equatable {
    /// Consecutive merges often have the same one.
    struct Descriptor: Sendable, Equatable {
        /// The shards whose rows it covers, unless `shardCount` is 0.
        var shards: ShardSet = []
        /// 0 if it covers all rows, in the order of the log.
        var shardCount: UInt32 = 0
        /// The Arrow header of the kept columns; empty if the log has their values.
        var header: ByteBuffer = ByteBuffer()
    }

    var descriptor: Descriptor = Descriptor()
    var body: ByteBuffer = ByteBuffer()

    /// Replaces the pieces of the covered shards with the rows that the merge wrote, and removes the others.
    ///
    /// - Parameter pieces: as the merge received them.
    func completing(_ pieces: [ShardRows], by merge: MergeResolver) throws -> [ShardRows] {
        let covered = pieces.filter { descriptor.shardCount == 0 || descriptor.shards[$0.shard] }
        guard descriptor.header.readableBytes > 0 else { return covered }
        // Copying aligns the buffers.
        let values = try ArrowIPC.decodeRecordBatch(
            header: descriptor.header.withUnsafeReadableBytes { ArrowBuffer(copying: $0) },
            body: body.withUnsafeReadableBytes { ArrowBuffer(copying: $0) },
            schema: merge.keptSchema)
        guard values.rowCount == covered.reduce(0, { $0 + $1.rows.rowCount }) else {
            throw DatabaseError(.dataLoss, "the kept values of a merge don't match its rows")
        }
        var offset = 0
        return try covered.map { piece in
            defer { offset += piece.rows.rowCount }
            let kept = values.slice(offset: offset, length: piece.rows.rowCount)
            return ShardRows(shard: piece.shard, rows: try merge.whole(piece.rows, kept: kept))
        }
    }
}
