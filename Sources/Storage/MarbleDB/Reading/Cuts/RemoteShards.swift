package import MarbleArrow
import MarbleStore
package import NIOCore

/// The shards of a `DatabaseState` that this node doesn't hold, as of the state's index.
///
/// Tables are specified by their own names. A read that needs a shard without a reachable holder throws an error with the reason
/// `shardUnavailable`.
package protocol RemoteShards: Sendable {
    /// Whether a table has shards that this node doesn't hold.
    func hasShards(of table: String) -> Bool

    /// Requests the row counts of some tables from their holders, unless they are known.
    ///
    /// - Parameter tables: nil for all.
    func fetchRowCounts(of tables: [String]?) async

    /// The number of rows in a table's remote shards; nil if one of them is unavailable, or its count hasn't been fetched.
    func rowCount(of table: String) -> Int?

    /// Calls `body` with the remote rows that meet the request's condition, one batch at a time. They come in any order,
    /// except that a table without a primary key is read shard by shard unless the request `isUnordered`.
    ///
    /// The batches have the requested columns. At most `limit` rows are returned; `order` and `offset` must not be set.
    ///
    /// - Returns: how many rows the holders have examined.
    @discardableResult
    func scan(_ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void) async throws
        -> Int

    /// Has each holder run a statement on its rows that a request selects. Nil if the holders' rows aren't those of the table.
    func query(_ statement: ByteBuffer, on request: ScanRequest) async throws -> [HolderResult]?

    /// Returns the rows in remote shards that have one of the keys, with all columns and in any order.
    ///
    /// - Parameter keys: the primary key's columns, in key order and of the same types.
    func rows(withKeys keys: ArrowRecordBatch, of table: String) async throws -> ArrowRecordBatch
}

/// What one holder has returned for `RemoteShards.query`.
package struct HolderResult: Sendable {
    package var shards: ShardSelection
    /// The messages of an Arrow stream; nil if the holder has declined or failed, so that its shards must be scanned.
    package var messages: [(header: ByteBuffer, body: ByteBuffer)]?
    package var examinedRowCount: Int = 0

    package init(shards: ShardSelection) { self.shards = shards }
}

extension DatabaseState {
    /// The shard of each key of a partitioned table, and the table's schema. Throws `notFound`.
    ///
    /// - Parameter keys: the primary key's columns, in key order.
    package func shards(
        ofKeys keys: ArrowRecordBatch, in name: String
    ) throws(DatabaseError) -> (shards: [Int], schema: ArrowSchema) {
        guard let (table, capture) = tables[name] else { throw Catalog.noTable("\"\(name)\"") }
        let shards = capture.shards?.partitioning.shards(
            of: keys, keyColumns: Array(keys.columns.indices))
        return (shards?.map { Int($0) } ?? [], table.schema)
    }
}
