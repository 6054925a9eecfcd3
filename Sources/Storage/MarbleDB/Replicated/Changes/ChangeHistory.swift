import MarbleArrow
import MarbleRaft
import MarbleReplication
import NIOCore

/// A write to a table, as it took effect.
struct TableChange: Sendable {
    enum Operation: String, Sendable {
        case upsert, insert, delete
        /// All rows went at once.
        case truncate
        /// The rows before a cut-off went. The change has one row, with the cut-off in the retention column.
        case expire
        /// Only in journals, for views and sinks: a row that an expiry has removed.
        case expired
        /// Only in journals, for views and sinks: the entry's changes aren't recorded exactly.
        case gap
        /// Only in journals, for sinks: a row before a truncation, a replacement or a change of columns.
        case former
        /// Only in journals, for sinks: a row after a replacement or a change of columns.
        case current
        /// Only in journals, for views: in the place of the commit time, the watermark after the entry.
        case watermark
    }

    /// The entry of the log that made it.
    var index: RaftIndex
    var operation: Operation
    /// The rows, or the keys of those that were deleted; none where all went.
    var batches: [ArrowRecordBatch]
    /// About what it takes in memory on a node that has all of its rows.
    var byteCount: Int
    /// The shard of each batch; empty if every node has the whole change.
    var batchShards: [Int] = []
    /// The shards with rows of the change that this node didn't get.
    var missingShards: ShardSet = []
    /// How many shards the table had; 0 if every node has the whole change.
    var shardCount = 0

    /// What the objects around the values of a change take.
    static func overhead(batchCount: Int, of table: Table) -> Int {
        256 * (1 + batchCount * table.schema.fields.count)
    }
}

/// The newest changes of a table with the same columns, as far back as they are kept.
struct ChangeHistory {
    /// What a table had until it got other columns.
    struct Former {
        var columns: JournalColumns
        /// The entry that gave it the others.
        var end: RaftIndex
    }

    /// What is kept, and discarded, as a whole.
    struct Record {
        enum Content {
            case single(TableChange)
            case joined(JoinedChanges)
            /// A delete that found no rows, possibly because they had expired. Subscribers don't receive it.
            case void(TableChange)
        }

        let content: Content
        /// Of the last change.
        let index: RaftIndex
        let byteCount: Int

        init(_ change: TableChange, isVoid: Bool = false) {
            content = isVoid ? .void(change) : .single(change)
            (index, byteCount) = (change.index, change.byteCount)
        }

        init(_ changes: JoinedChanges) {
            content = .joined(changes)
            index = changes.entries[changes.entries.count - 1].index
            byteCount = changes.entries.reduce(0) { $0 + $1.byteCount }
        }

        /// Joined changes count as upserts.
        var operation: TableChange.Operation {
            switch content {
            case .single(let change), .void(let change): change.operation
            case .joined: .upsert
            }
        }
    }

    /// Nil for the columns that the table has.
    var former: Former?
    /// The IDs of the histories with the table's former columns, the oldest first.
    var predecessors: [UInt64] = []

    private var changes = CircularBuffer<Record>()
    /// All changes after this entry are here.
    private(set) var begin: RaftIndex
    /// The last discarded delete that found no rows. Subscribers don't miss it.
    private(set) var voidBegin: RaftIndex = 0
    /// Whether all changes are here that the table ever had.
    private(set) var isWhole: Bool
    /// About what they take in memory.
    private(set) var byteCount = 0
    /// The index of the last expiry; 0 if there was none.
    var lastExpiry: RaftIndex = 0
    /// No later entry has deleted or reordered rows, other than by an expiry.
    var lastRemoval: RaftIndex
    var cutoffs: ExpiryCutoffs
    var removalTimes: RemovalTimes = RemovalTimes()

    init(after begin: RaftIndex, isWhole: Bool = false) {
        self.begin = begin
        lastRemoval = begin
        cutoffs = ExpiryCutoffs(after: begin)
        self.isWhole = isWhole
    }

    /// - Parameter clock: that of `removalTimes`; nil leaves them unchanged.
    mutating func append(_ change: Record, timedBy clock: (() -> CommitTime)? = nil) {
        byteCount += change.byteCount
        if let clock { removalTimes.note(change.operation, at: clock) }
        if case .single(let single) = change.content, single.operation == .delete {
            lastRemoval = single.index
        }
        changes.append(change)
    }

    /// Forgets all changes, because those of an entry are too large to keep.
    mutating func skip(_ index: RaftIndex) {
        changes.removeAll()
        (begin, isWhole, byteCount) = (index, false, 0)
    }

    /// Forgets the oldest changes until the others take no more than `limit` bytes, but none after an entry.
    mutating func shrink(to limit: Int, keepingAfter index: RaftIndex) {
        while byteCount > limit, let oldest = changes.first, oldest.index <= index {
            changes.removeFirst()
            byteCount -= oldest.byteCount
            switch oldest.content {
            case .void: voidBegin = oldest.index
            case .single, .joined: (begin, isWhole) = (oldest.index, false)
            }
        }
    }

    /// The entry before the last one that has changes here.
    var indexBeforeLast: RaftIndex { changes.last.map { $0.index - 1 } ?? begin }

    /// Whether nothing is missing after an entry; 0 stands for the table's beginning.
    func reachesBack(to index: RaftIndex) -> Bool { index >= begin || (isWhole && index == 0) }

    /// The changes after one entry and up to another, all of an entry or none: about `limit` bytes of them, but at
    /// least those of one entry.
    func changes(
        after index: RaftIndex, through end: RaftIndex, byteCountMax limit: Int,
        includesVoid: Bool = false
    ) -> (changes: [TableChange], isAll: Bool) {
        // The first one that is later.
        var (low, high) = (0, changes.count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle].index > index { high = middle } else { low = middle + 1 }
        }
        var found: [TableChange] = []
        var byteCount = 0
        func isFull(before next: RaftIndex) -> Bool {
            byteCount >= limit && next != found.last?.index
        }
        for position in low..<changes.count {
            switch self[position].content {
            case .void where !includesVoid: break
            case .single(let change), .void(let change):
                guard change.index <= end else { return (found, true) }
                if isFull(before: change.index) { return (found, false) }
                found.append(change)
                byteCount += change.byteCount
            case .joined(let joined):
                for entry in joined.entries where entry.index > index {
                    guard entry.index <= end else { return (found, true) }
                    if isFull(before: entry.index) { return (found, false) }
                    found.append(joined.change(entry))
                    byteCount += entry.byteCount
                }
            }
        }
        return (found, true)
    }

    private subscript(_ position: Int) -> Record {
        changes[changes.index(changes.startIndex, offsetBy: position)]
    }
}
