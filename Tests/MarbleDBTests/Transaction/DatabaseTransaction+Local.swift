import MarbleArrow

@testable import MarbleDB

/// Synchronous steps for a transaction without remote shards.
extension DatabaseTransaction {
    init(_ database: Database) throws(DatabaseError) {
        self.init(database, snapshot: try database.reader.state(of: nil))
    }

    mutating func write(_ write: TableWrite) throws(DatabaseError) -> Int {
        precondition(state.remote == nil, "a write to remote shards must be prepared")
        _ = try state.captured(write.table)
        return write.rows.rowCount == 0 ? 0 : try apply(converted(write))
    }

    func commit() throws(DatabaseError) -> Commit {
        precondition(state.remote == nil, "the reads of remote shards must be completed")
        return try commit(reads: reads.completed(from: snapshot))
    }
}
