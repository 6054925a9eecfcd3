package import MarbleArrow
package import MarbleRaft
import MarbleReplication
import MarbleStore

/// A place in one shard of a journal. It is the same on all nodes that have the shard.
package struct JournalPosition: Sendable, Equatable {
    package var shard: Int
    /// The first entry whose rows are wanted.
    package var index: RaftIndex
    /// How many of that entry's rows have been read.
    package var offset: Int

    package init(shard: Int, index: RaftIndex, offset: Int) {
        self.shard = shard
        self.index = index
        self.offset = offset
    }
}

/// The next rows of one shard of a journal.
package struct JournalRows: Sendable {
    package var shard: Int
    /// None is empty.
    package var batches: [ArrowRecordBatch]
    /// Whether the shard has no further rows in the requested entries.
    package var isAll: Bool

    package init(shard: Int, batches: [ArrowRecordBatch], isAll: Bool) {
        self.shard = shard
        self.batches = batches
        self.isAll = isAll
    }
}

/// A range of entries in one segment of a journal, and the columns to read.
package struct JournalRange: Sendable, Equatable {
    /// The segment's table ID.
    package var segmentID: UInt64
    /// The last entry.
    package var end: RaftIndex
    /// Positions in the segment's schema. The first is that of the index.
    package var columns: [Int]

    package init(segmentID: UInt64, end: RaftIndex, columns: [Int]) {
        self.segmentID = segmentID
        self.end = end
        self.columns = columns
    }
}

/// Merges the shards of a journal's range by log index, and within an entry by shard. It holds one read of each shard at a time.
package struct JournalMerge: Sendable {
    private struct Cursor {
        /// Where the next read begins.
        var position: JournalPosition
        var batches: [ArrowRecordBatch] = []
        /// The next row of the first batch.
        var row: Int = 0
        var isAll: Bool = false

        var needsRows: Bool { batches.isEmpty && !isAll }

        /// The earliest entry of which it may have more rows; nil if it has none.
        var index: RaftIndex? {
            batches.first?.columns[0].uint64(at: row) ?? (isAll ? nil : position.index)
        }
    }

    package let range: JournalRange
    /// The columns of the range.
    package let schema: ArrowSchema
    private var cursors: [Cursor]

    private static let byteCountMax: Int = 2 << 20

    /// Omits the other shards. It precedes the first `add`.
    mutating func keep(only shards: ShardSet) {
        for shard in cursors.indices where !shards[shard] { cursors[shard].isAll = true }
    }

    init(_ range: JournalRange, after start: RaftIndex, schema: ArrowSchema, shardCount: Int) {
        self.range = range
        self.schema = schema
        cursors = (0..<shardCount).map {
            Cursor(position: JournalPosition(shard: $0, index: start + 1, offset: 0))
        }
    }

    /// What must be read and added before `next` can be called.
    package var demand: [JournalPosition] { cursors.filter(\.needsRows).map(\.position) }

    /// The size of the rows that were added and not yet returned.
    package var byteCount: Int { cursors.reduce(0) { $1.batches.reduce($0) { $0 + $1.byteCount } } }

    /// The entry up to which all rows have been returned.
    package var completeIndex: RaftIndex {
        cursors.compactMap(\.index).min().map { $0 - 1 } ?? range.end
    }

    /// Takes rows that were read at a position of `demand`.
    package mutating func add(_ rows: JournalRows) {
        guard cursors.indices.contains(rows.shard), cursors[rows.shard].needsRows else { return }
        var position: JournalPosition = cursors[rows.shard].position
        for batch in rows.batches {
            let last: RaftIndex = batch.columns[0].uint64(at: batch.rowCount - 1)
            if last != position.index { (position.index, position.offset) = (last, 0) }
            position.offset += batch.rowCount - batch.columns[0].count(below: last)
        }
        cursors[rows.shard] = Cursor(
            position: position, batches: rows.batches, isAll: rows.isAll)
    }

    /// The next rows; nil at the end of the range.
    package mutating func next() throws(ArrowError) -> ArrowRecordBatch? {
        precondition(demand.isEmpty, "the merge lacks rows of a shard")
        var heads: [RaftIndex] = cursors.map { $0.index ?? .max }
        var gather = ArrowGather(schema: schema, byteCountMax: Self.byteCountMax)
        var sources = [Int?](repeating: nil, count: cursors.count)
        while !gather.isFull {
            let (shard, limit) = Self.turn(heads)
            guard let batch = cursors[shard].batches.first else { break }
            let start: Int = cursors[shard].row
            let end: Int = batch.columns[0].count(below: limit, from: start)
            let isWhole: Bool = start == 0 && end == batch.rowCount && gather.rowCount == 0
            if !isWhole {
                let source: Int =
                    if let known = sources[shard] { known } else {
                        try gather.addSource(batch)
                    }
                sources[shard] = source
                gather.append(source: source, rows: start..<end)
            }
            cursors[shard].row = end
            if end == batch.rowCount {
                cursors[shard].batches.removeFirst()
                (cursors[shard].row, sources[shard]) = (0, nil)
            }
            if isWhole { return batch }
            if cursors[shard].needsRows { break }
            heads[shard] = cursors[shard].index ?? .max
        }
        return gather.rowCount == 0 ? nil : try gather.finish()
    }

    /// The shard whose rows come next, and the index below which they do.
    private static func turn(_ heads: [RaftIndex]) -> (shard: Int, limit: RaftIndex) {
        var shard: Int = 0
        for other in heads.indices where heads[other] < heads[shard] { shard = other }
        var limit: RaftIndex = .max
        for other in heads.indices where other != shard && heads[other] != .max {
            limit = min(limit, other < shard ? heads[other] : heads[other] + 1)
        }
        return (shard, limit)
    }
}
