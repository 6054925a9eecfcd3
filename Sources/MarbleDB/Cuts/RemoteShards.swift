package import MarbleArrow
import MarbleStore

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
    func scan(_ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void) async throws

    /// Returns the rows in remote shards that have one of the keys, with all columns and in any order.
    ///
    /// - Parameter keys: the primary key's columns, in key order and of the same types.
    func rows(withKeys keys: ArrowRecordBatch, of table: String) async throws -> ArrowRecordBatch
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
