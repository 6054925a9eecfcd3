import MarbleReplication
import MarbleStore
import NIOCore

/// The changes of one table that a commit has put into staging tables.
package struct StagedRowsReference: Sendable {
    /// A staging table and its contents.
    package struct Part: Sendable {
        /// 0 if there are no rows.
        package var tableID: UInt64 = 0
        package var rowCount: Int = 0
        package var byteCount: Int = 0

        package init() {}
    }

    /// The write ID of the table that changes.
    var tableID: UInt64
    package var rows: Part = Part()
    /// For a table with a `RowHash`, these are whole rows. For another without a key, only the estimated size of the deleted rows.
    package var deletedKeys: Part = Part()
    /// Whether change streams show the rows as inserts instead of upserts.
    var isInsert: Bool
    /// The rows that are deleted from a table without a key, by shard. Only a table without a `RowHash` has them, because a split leaves its rows in their shards.
    var removed: [Int: RowRanks] = [:]
    /// The estimated size of the rows that are replaced or deleted. With it, the table's journal is written in the background
    /// (`RaftFeatures.deferredJournals`).
    var previousByteCount: Int?

    var deletedCount: Int { removed.values.reduce(deletedKeys.rowCount) { $0 + $1.count } }
    package var rankByteCount: Int { removed.values.reduce(0) { $0 + 8 * $1.words.count } }
    package var hasStagingTables: Bool { !stagingIDs.isEmpty }

    var changedRowCount: Int { rows.rowCount + deletedCount }
    var stagingIDs: [UInt64] { [rows.tableID, deletedKeys.tableID].filter { $0 != 0 } }
}

/// What the command `commit` has beyond a `transaction` (`docs/formats/commands.md`).
struct CommitHeader: Sendable {
    var staged: [StagedRowsReference] = []
    var positions: [PositionChange] = []

    private static let insertFlag: Int = 1
    private static let deferredFlag: Int = 2

    var isEmpty: Bool { staged.isEmpty && positions.isEmpty }

    /// The form for members without `RaftFeatures.deferredJournals`.
    var undeferred: CommitHeader {
        var header: CommitHeader = self
        for position in staged.indices { header.staged[position].previousByteCount = nil }
        return header
    }

    var encoded: ByteBuffer {
        var writer: Commit.Writer = Commit.Writer()
        writer.count(staged.count)
        for change in staged {
            writer.number(change.tableID)
            writer.count(
                (change.isInsert ? Self.insertFlag : 0)
                    | (change.previousByteCount == nil ? 0 : Self.deferredFlag))
            if let byteCount = change.previousByteCount { writer.count(byteCount) }
            for part in [change.rows, change.deletedKeys] {
                writer.number(part.tableID)
                writer.count(part.rowCount)
                writer.count(part.byteCount)
            }
            writer.count(change.removed.count)
            for (shard, ranks) in change.removed.sorted(by: { $0.key < $1.key }) {
                writer.count(shard)
                writer.numbers(ranks.words)
            }
        }
        writer.count(positions.count)
        for position in positions {
            writer.text(position.name)
            for text in [position.expected, position.value] {
                writer.flag(text != nil)
                if let text { writer.text(text) }
            }
        }
        return writer.buffer
    }
}

extension CommitHeader {
    init(decoding bytes: ByteBuffer) throws(DatabaseError) {
        var reader: Commit.Reader = Commit.Reader(buffer: bytes)
        func count(below limit: Int = 1 << 44) throws(DatabaseError) -> Int {
            let number: UInt64 = try reader.number()
            guard number < limit else { throw Commit.Reader.malformed }
            return Int(number)
        }
        func part() throws(DatabaseError) -> StagedRowsReference.Part {
            var part: StagedRowsReference.Part = StagedRowsReference.Part()
            (part.tableID, part.rowCount, part.byteCount) = try (reader.number(), count(), count())
            return part
        }
        func text() throws(DatabaseError) -> String? { try reader.flag() ? reader.text() : nil }
        for _ in 0..<(try count(below: 1 << 16)) {
            let (tableID, flags) = try (reader.number(), count(below: 2 * Self.deferredFlag))
            var change = StagedRowsReference(
                tableID: tableID, isInsert: flags & Self.insertFlag != 0)
            if flags & Self.deferredFlag != 0 { change.previousByteCount = try count() }
            (change.rows, change.deletedKeys) = try (part(), part())
            for _ in 0..<(try count()) {
                let shard: Int = try count(below: Int(ShardPool.countMax))
                guard let ranks = RowRanks(words: try reader.numbers()),
                    change.removed.updateValue(ranks, forKey: shard) == nil
                else { throw Commit.Reader.malformed }
            }
            staged.append(change)
        }
        for _ in 0..<(try count()) {
            positions.append(
                try PositionChange(name: reader.text(), expected: text(), value: text()))
        }
        let ids: [UInt64] = staged.flatMap { [$0.tableID] + $0.stagingIDs }
        guard reader.buffer.readableBytes == 0, Set(ids).count == ids.count else {
            throw Commit.Reader.malformed
        }
    }
}
