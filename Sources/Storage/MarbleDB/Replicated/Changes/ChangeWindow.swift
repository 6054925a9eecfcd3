package import MarbleArrow
package import MarbleRaft
package import MarbleReplication

/// Identifies a change of a table on every node.
package struct ChangeID: Hashable, Sendable {
    package var index: RaftIndex
    /// How many changes of the table precede it within the entry.
    package var position: UInt32

    package init(index: RaftIndex, position: UInt32) {
        self.index = index
        self.position = position
    }

    /// The IDs of the changes of complete entries, in order.
    static func of(_ changes: [TableChange]) -> [ChangeID] {
        var ids: [ChangeID] = []
        for change in changes {
            let previous = ids.last.flatMap { $0.index == change.index ? $0.position : nil }
            ids.append(ChangeID(index: change.index, position: previous.map { $0 + 1 } ?? 0))
        }
        return ids
    }
}

/// The rows that a window lacks: those of some shards, in some of a range of entries.
///
/// A shard number refers to the map at each entry, so a gap can span a split.
package struct ChangeGap: Equatable, Sendable {
    package var entries: ClosedRange<RaftIndex>
    package var shards: ShardSet

    package init(entries: ClosedRange<RaftIndex>, shards: ShardSet) {
        self.entries = entries
        self.shards = shards
    }
}

/// All rows that one change has in some shards.
package struct ShardChange: Sendable {
    package var id: ChangeID
    /// Includes the shards that are known to have no rows of the change.
    package var shards: ShardSet
    package var pieces: [(shard: Int, rows: ArrowRecordBatch)] = []

    package init(id: ChangeID, shards: ShardSet) {
        self.id = id
        self.shards = shards
    }

    /// Nil if this node has none of the shards for the change, or if every node has all of the change.
    init?(
        _ change: TableChange, id: ChangeID, shards wanted: ShardSet, columns: ArrowSchema
    ) throws(ArrowError) {
        self.init(id: id, shards: wanted.subtracting(change.missingShards))
        guard !shards.isEmpty, change.batchShards.count == change.batches.count else { return nil }
        for (shard, batch) in zip(change.batchShards, change.batches) where shards[shard] {
            let arrays = try batch.changeColumns(columns, rowCount: batch.rowCount)
            pieces.append((shard, try ArrowRecordBatch(schema: columns, columns: arrays)))
        }
    }
}

/// The changes of a table in a range of entries. In a distributed database, other nodes have to supply some of the rows.
package struct ChangeWindow: Sendable {
    /// The entry after which the window begins.
    package let start: RaftIndex
    /// The last entry of the window.
    package let end: RaftIndex
    private(set) var changes: [TableChange]

    init(_ changes: [TableChange], after start: RaftIndex, through end: RaftIndex) {
        self.changes = changes
        self.start = start
        self.end = end
    }

    package var isEmpty: Bool { changes.isEmpty }

    /// About what its changes take in memory once it is complete.
    package var byteCount: Int { changes.reduce(0) { $0 + $1.byteCount } }

    /// The last entry with changes, which is the only one that can be large.
    package var lastEntry: (index: RaftIndex, byteCount: Int) {
        let index = changes.last?.index ?? end
        return (index, changes.reduce(0) { $1.index == index ? $0 + $1.byteCount : $0 })
    }

    /// Divides a complete window into parts of about a size, without copying rows. Each part ends with the last entry that is
    /// complete after it, and may have the first rows of the next one.
    package func parts(byteCountMax: Int) -> [ChangeWindow] {
        precondition(gap == nil, "the changes lack rows of other nodes")
        guard byteCount > byteCountMax else { return [self] }
        var parts: [ChangeWindow] = []
        var pending: [TableChange] = []
        var pendingByteCount = 0
        var complete = start
        for piece in changes.flatMap({ $0.pieces(byteCountMax: byteCountMax) }) {
            if let last = pending.last, last.index < piece.index { complete = last.index }
            if !pending.isEmpty, pendingByteCount + piece.byteCount > byteCountMax {
                parts.append(
                    ChangeWindow(pending, after: parts.last?.end ?? start, through: complete))
                pending = []
                pendingByteCount = 0
            }
            pending.append(piece)
            pendingByteCount += piece.byteCount
        }
        return parts + [ChangeWindow(pending, after: parts.last?.end ?? start, through: end)]
    }

    /// Nil if the window is complete.
    package var gap: ChangeGap? {
        let lacking = changes.lazy.filter { !$0.missingShards.isEmpty }
        guard let first = lacking.first, let last = lacking.last else { return nil }
        return ChangeGap(
            entries: first.index...last.index,
            shards: lacking.reduce([]) { $0.union($1.missingShards) })
    }

    /// The entries before the gap.
    package var completePrefix: ChangeWindow {
        guard let first = gap?.entries.lowerBound else { return self }
        return ChangeWindow(changes.filter { $0.index < first }, after: start, through: first - 1)
    }

    /// Adds the rows that the window lacks, and ignores those that it has.
    package mutating func fill(with supplied: [ShardChange]) {
        let positions = Dictionary(uniqueKeysWithValues: zip(ChangeID.of(changes), changes.indices))
        for change in supplied {
            guard let position = positions[change.id] else { continue }
            let shards = change.shards.intersection(changes[position].missingShards)
            for piece in change.pieces where shards[piece.shard] {
                changes[position].batches.append(piece.rows)
                changes[position].batchShards.append(piece.shard)
            }
            changes[position].missingShards.subtract(shards)
        }
    }
}

extension TableChange {
    /// The change that a write makes.
    init(
        _ batches: [ArrowRecordBatch], _ operation: CommandOperation, of table: Table,
        at index: RaftIndex
    ) {
        // A delete by key may carry whole rows, but their other values are not the table's.
        let rows =
            operation != .delete || !table.isKeyed
            ? batches
            : batches.map { $0.select(table.primaryKey.compactMap($0.schema.index(of:))) }
        self.init(
            index: index,
            operation: operation == .delete ? .delete : operation == .insert ? .insert : .upsert,
            batches: rows,
            byteCount: batches.reduce(TableChange.overhead(batchCount: batches.count, of: table)) {
                $0 + $1.byteCount
            })
    }

    /// The same rows in the same order, as smaller changes.
    fileprivate func pieces(byteCountMax: Int) -> [TableChange] {
        guard byteCount > byteCountMax, !batches.isEmpty else { return [self] }
        return batchesInShardOrder.flatMap { $0.parts(byteCountMax: byteCountMax) }.map {
            TableChange(index: index, operation: operation, batches: [$0], byteCount: $0.byteCount)
        }
    }

    /// The batches in an order that doesn't depend on which node supplied them. Those of one shard keep their order.
    var batchesInShardOrder: [ArrowRecordBatch] {
        guard !batchShards.isEmpty else { return batches }
        return batches.indices.sorted { (batchShards[$0], $0) < (batchShards[$1], $1) }
            .map { batches[$0] }
    }
}
