import MarbleArrow
import MarbleStore
package import NIOCore

/// The rows that a refresh writes to partitioned tables, divided into pieces for their shards.
package struct CommitPieces: Sendable {
    /// They lack their links, which follow the order of `pieces`.
    package private(set) var writes: [(write: ParkedWrite, pieceCount: Int)] = []
    package private(set) var pieces: [(shard: Int, payload: ByteBuffer)] = []
    package private(set) var byteCount: Int = 0

    /// Takes all changes of the tables that can take parked rows out of a commit. It may block.
    ///
    /// - Throws: `resourceExhausted` if the pieces exceed `byteCountMax`.
    package init(taking commit: inout Commit, in database: Database, byteCountMax: Int) throws {
        guard let snapshot = commit.snapshot else { return }
        var kept: [TableWrite] = []
        for write in commit.writes {
            let table = try snapshot.captured(write.table).table
            guard table.takesParkedRows else {
                kept.append(write)
                continue
            }
            try add(
                write.rows, isDelete: write.operation == .delete, to: table, database, byteCountMax)
        }
        for draft in commit.drafts where draft.table.takesParkedRows {
            let size = database.drafting.partByteCount
            let sources = [
                (try draft.deletedKeys(batchByteCountMax: size), true),
                (try draft.writtenRows(batchByteCountMax: size), false),
            ]
            for (source, isDelete) in sources {
                while let rows = try source.next() {
                    try add(rows, isDelete: isDelete, to: draft.table, database, byteCountMax)
                }
            }
            commit.reads.tables[draft.name] = ReadSet.TableReads(id: draft.table.writeID)
        }
        commit.writes = kept
        commit.drafts.removeAll { $0.table.takesParkedRows }
        commit.undrafted = nil
    }

    private mutating func add(
        _ rows: ArrowRecordBatch, isDelete: Bool, to table: Table, _ database: Database,
        _ byteCountMax: Int
    ) throws(DatabaseError) {
        guard let partitioning = table.partitioning, rows.rowCount > 0 else { return }
        let (own, size) = try BatchPieces.pieces(
            of: rows, isDelete ? .delete : .upsert,
            layout: isDelete && table.isKeyed ? .keyColumns : .allColumns, to: table,
            partitioning: partitioning,
            entryByteCountMax: database.configuration.entryByteCountMax ?? .max,
            totalByteCountMax: byteCountMax - byteCount)
        let write = ParkedWrite(
            tableID: table.writeID, isDelete: isDelete, rowCount: rows.rowCount, byteCount: size,
            shardCount: partitioning.shardCount)
        writes.append((write, own.count))
        pieces += own
        byteCount += size
    }
}

extension Table {
    /// The leader must see the rows that are deleted from a table with retention, because they may have expired.
    fileprivate var takesParkedRows: Bool {
        partitioning?.isHashed == true && options.retention == nil
    }
}
