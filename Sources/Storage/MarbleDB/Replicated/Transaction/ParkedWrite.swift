package import MarbleReplication
import NIOCore

/// Rows of a commit that wait as pieces in the logs of their table's shards. They have no effect until the commit links to them.
///
/// Only refreshes park rows. No other commit writes their tables, so the rows need no verdict.
package struct ParkedWrite: Sendable {
    /// The table's write ID.
    package var tableID: UInt64
    /// A delete from a table with a key has only the key's columns. Any other write is an upsert.
    package var isDelete: Bool
    package var rowCount: Int
    /// Of the pieces' bodies.
    package var byteCount: Int
    /// How many shards the rows were divided among.
    package var shardCount: Int
    /// The root's term from before the rows were parked. No other leader may link to them.
    package var rootTerm: UInt64 = 0
    package var links: [RaftLink] = []

    /// Joins the writes with the same table and operation. The deletes come first.
    package static func joining(_ writes: [ParkedWrite]) -> [ParkedWrite] {
        var joined: [ParkedWrite] = []
        for write in writes.filter(\.isDelete) + writes.filter({ !$0.isDelete }) {
            let position = joined.firstIndex {
                ($0.tableID, $0.isDelete, $0.shardCount, $0.rootTerm)
                    == (write.tableID, write.isDelete, write.shardCount, write.rootTerm)
            }
            guard let position else {
                joined.append(write)
                continue
            }
            joined[position].rowCount += write.rowCount
            joined[position].byteCount += write.byteCount
            joined[position].links += write.links
        }
        return joined
    }

    /// Its command inside a `commit`.
    func record(for table: Table) -> ByteBuffer {
        var options = WriteOptions()
        (options.hasPieces, options.sequence) = (true, UInt64(links.count))
        var record = CommandEncoder.write(
            operation: isDelete ? .delete : .upsert,
            layout: isDelete && table.isKeyed ? .keyColumns : .allColumns, tableID: tableID,
            options: options, rowCount: rowCount, header: BatchPieces.Summary.placeholder,
            body: ByteBuffer())
        BatchPieces.Summary(shardCount: shardCount, byteCount: byteCount).store(in: &record)
        return record
    }

    // MARK: Between nodes

    /// The form in `docs/formats/commits.md`.
    package var numbers: [UInt64] {
        [
            tableID, isDelete ? 1 : 0, UInt64(rowCount), UInt64(byteCount), UInt64(shardCount),
            rootTerm,
        ]
            + links.flatMap { [UInt64($0.shard), $0.index, $0.term] }
    }
}

extension ParkedWrite {
    /// Nil unless the numbers have that form.
    package init?(numbers: [UInt64]) {
        guard numbers.count > 6, numbers.count.isMultiple(of: 3), numbers[1] <= 1,
            numbers[2] < 1 << 31, numbers[3] < 1 << 31,
            (1...UInt64(ShardPool.countMax)).contains(numbers[4])
        else { return nil }
        self.init(
            tableID: numbers[0], isDelete: numbers[1] == 1, rowCount: Int(numbers[2]),
            byteCount: Int(numbers[3]), shardCount: Int(numbers[4]), rootTerm: numbers[5])
        for start in stride(from: 6, to: numbers.count, by: 3) {
            guard numbers[start] < numbers[4] else { return nil }
            links.append(
                RaftLink(
                    shard: Int(numbers[start]), index: numbers[start + 1], term: numbers[start + 2])
            )
        }
    }
}
