import MarbleRaft
import MarbleStore
import NIOCore

/// The latest changes of a journal, if they have only appended rows to a table without a key. The tail refers to those rows
/// by their positions in the table, so they are stored only once.
///
/// Any other change could move the rows, and must be preceded by `JournalWriter.closeTail`.
struct JournalTail: Sendable, Equatable {
    struct Append: Sendable, Equatable {
        var index: RaftIndex
        var time: CommitTime
        var operation: TableChange.Operation
        /// Positions among the table's live rows.
        var rows: Range<Int>
        var byteCount: Int
    }

    /// The oldest first. The last one ends with the table's last row.
    private(set) var appends: [Append] = []
    private(set) var byteCount: Int = 0
    /// The last change in the segments when the tail was opened or closed; 0 once that change has expired.
    private(set) var storedIndex: RaftIndex = 0

    /// These limit the size of the catalog, and what closing the tail has to write.
    private static let appendCountMax: Int = 4096
    private static let byteCountMax: Int = 1 << 30

    var isOpen: Bool { !appends.isEmpty }

    var isFull: Bool { appends.count >= Self.appendCountMax || byteCount >= Self.byteCountMax }

    /// Closing a tail writes a run, so the next one opens only after the views have consumed that run.
    var isUnused: Bool { !isOpen && storedIndex == 0 }

    /// The appends of a range of entries.
    func appends(after start: RaftIndex, through end: RaftIndex) -> ArraySlice<Append> {
        appends.drop { $0.index <= start }.prefix { $0.index <= end }
    }

    /// - Parameter lastIndex: the journal's last change before this one.
    mutating func add(_ append: Append, after lastIndex: RaftIndex) {
        if !isOpen { storedIndex = lastIndex }
        appends.append(append)
        byteCount += append.byteCount
    }

    mutating func close() {
        if let last = appends.last { self = JournalTail(storedIndex: last.index) }
    }

    mutating func expire(through index: RaftIndex) {
        appends.removeAll { $0.index <= index }
        byteCount = appends.reduce(0) { $0 + $1.byteCount }
        if storedIndex <= index { storedIndex = 0 }
    }

    // MARK: Snapshots

    /// The records of the tails that are in use, in the order of their journals' IDs.
    static func records(of journals: [String: ChangeJournal]) -> [ByteBuffer] {
        journals.values.filter { !$0.tail.isUnused }.sorted { $0.begin < $1.begin }.map { journal in
            var record = ByteBuffer()
            record.writeMultipleIntegers(
                journal.begin, journal.tail.storedIndex,
                UInt64(journal.tail.appends.first?.rows.lowerBound ?? 0), endianness: .little)
            for append in journal.tail.appends {
                record.writeMultipleIntegers(
                    append.index, append.time.microseconds, UInt64(append.rows.count),
                    UInt64(append.byteCount), JournalColumns.code(of: append.operation),
                    endianness: .little)
            }
            return record
        }
    }

    /// Adds the tail of a record to a catalog that has all journals.
    ///
    /// - Parameter incomplete: the IDs of the tables that lack the rows of a lost file.
    static func restore(_ record: SnapshotRecord, into catalog: inout Catalog, incomplete: [UInt64])
        throws(DatabaseError)
    {
        var record = record
        let misfit = SnapshotRecord.damaged("the tail of a change journal doesn't match its table")
        func number() throws(DatabaseError) -> UInt64 { try record.integer(UInt64.self) }
        func size() throws(DatabaseError) -> Int { Int(min(try number(), 1 << 48)) }
        guard case (let name, let journal)? = catalog.journal(try number()),
            let table = catalog.byName[name]
        else { throw misfit }
        var tail = JournalTail(storedIndex: try number())
        var end = try size()
        while record.byteCount > 0 {
            let (index, time) = (try number(), Int64(bitPattern: try number()))
            let (rowCount, byteCount) = (try size(), try size())
            let code = Int(try record.integer(UInt8.self))
            guard !tail.isFull, rowCount > 0, code <= JournalColumns.code(of: .insert),
                index > tail.storedIndex, index >= tail.appends.last?.index ?? 0,
                index <= journal.lastIndex
            else { throw misfit }
            tail.add(
                Append(
                    index: index, time: CommitTime(microseconds: time),
                    operation: JournalColumns.operations[code], rows: end..<end + rowCount,
                    byteCount: byteCount), after: tail.storedIndex)
            end += rowCount
        }
        let hasRows = incomplete.contains(table.id) || end == table.store.capture().rowCount
        guard !tail.isOpen || table.supportsJournalTail && hasRows else { throw misfit }
        catalog.journals[name]?.tail = tail
    }
}

extension Table {
    /// Whether every node has all its rows in log order, and no subscriber reads its journal.
    var supportsJournalTail: Bool { !isKeyed && partitioned == nil && options.keepChanges == nil }
}

extension Catalog {
    /// Whether a view needs the commit time of each new row of a table. Only a segment has that column.
    func needsCommitTimes(of table: String) -> Bool {
        views.consumers(of: table).contains { $0.freeze != nil }
    }
}
