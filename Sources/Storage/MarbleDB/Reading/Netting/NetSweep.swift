import MarbleArrow

/// Two rows that exist together have the same key.
struct DuplicateKey: Error {
    /// The key's values, as a message shows them.
    let text: String

    init(_ row: Int, of rows: ArrowRecordBatch, key: [Int]) {
        text = key.map { rows.columns[$0].shownValue(at: row) ?? "…" }.joined(separator: ", ")
    }
}

/// Nets the changes of one commit, which it receives in the order of `NullableKeys.sortKeys`. Identical rows are then adjacent and
/// cancel out, so the order in which the commit made its changes doesn't matter.
struct NetSweep {
    /// A batch that results refer to.
    final class Source {
        let changes: RowChanges
        let operations: [RowChanges.Operation]

        init(_ changes: RowChanges) { (self.changes, operations) = (changes, changes.operations) }
    }

    struct Row {
        let source: Source
        let position: Int
    }

    struct Change {
        var operation: RowChanges.Operation
        var row: Row
        var previous: Row?
        var copyCount: Int = 1
    }

    var removals: [Change] = []
    var writes: [Change] = []
    private let key: [Int]?
    private var lastSortKey: [UInt8] = []
    /// The current identical rows, and how many more of them were added than removed.
    private var run: (row: Row, weight: Int)?
    /// What remains of the current key's earlier rows.
    private var removed: Change?
    private var written: Row?
    /// Several rows can have had a key that is new with this commit. None of them then counts as updated.
    private var removedCount: Int = 0

    init(key: [Int]?) { self.key = key }

    mutating func add(_ row: Row, sortKey: UnsafeRawBufferPointer, keyByteCount: Int)
        throws(DuplicateKey)
    {
        if !lastSortKey.elementsEqual(sortKey) {
            try endRun()
            if !lastSortKey.starts(with: sortKey.prefix(keyByteCount)) { endKey() }
            lastSortKey.removeAll(keepingCapacity: true)
            lastSortKey += sortKey
        }
        let isRemoval = row.source.operations[row.position].isRemoval
        run = (isRemoval ? row : run?.row ?? row, (run?.weight ?? 0) + (isRemoval ? -1 : 1))
    }

    mutating func finish() throws(DuplicateKey) {
        try endRun()
        endKey()
    }

    private mutating func endRun() throws(DuplicateKey) {
        guard let (row, weight) = run.take(), weight != 0 else { return }
        if weight < 0 {
            if let removed { removals.append(removed) }
            removed = Change(
                operation: row.source.operations[row.position], row: row, copyCount: -weight)
            removedCount -= weight
        } else if let key {
            guard written == nil, weight == 1 else {
                throw DuplicateKey(row.position, of: row.source.changes.rows, key: key)
            }
            written = row
        } else {
            writes.append(Change(operation: .insert, row: row, copyCount: weight))
        }
    }

    private mutating func endKey() {
        if let row = written.take() {
            let old = removedCount == 1 ? removed.take()?.row : nil
            writes.append(
                Change(operation: old == nil ? .insert : .update, row: row, previous: old))
        }
        if let removal = removed.take() { removals.append(removal) }
        removedCount = 0
    }
}

/// Copies the results of a sweep into batches of a limited size.
struct NetBatches {
    private var changes: ArraySlice<NetSweep.Change>
    private let includesPrevious: Bool

    init(_ changes: [NetSweep.Change], includesPrevious: Bool) {
        (self.changes, self.includesPrevious) = (changes[...], includesPrevious)
    }

    mutating func next() throws -> RowChanges? {
        guard let schema = changes.first?.row.source.changes.rows.schema else { return nil }
        var rows = ArrowGather(schema: schema, byteCountMax: ChangeNetting.batchByteCount)
        var previous = ArrowGather(schema: schema, byteCountMax: ChangeNetting.batchByteCount)
        var (sources, codes): ([NetSweep.Source], [UInt8]) = ([], [])
        func number(of source: NetSweep.Source) throws -> Int {
            if let known = sources.lastIndex(where: { $0 === source }) { return known }
            sources.append(source)
            _ = try previous.addSource(source.changes.rows)
            return try rows.addSource(source.changes.rows)
        }
        while !rows.isFull, !previous.isFull, let change = changes.first {
            let old = change.previous ?? change.row
            let numbers = try (new: number(of: change.row.source), old: number(of: old.source))
            rows.append(source: numbers.new, row: change.row.position)
            if includesPrevious { previous.append(source: numbers.old, row: old.position) }
            codes.append(change.operation.rawValue)
            if change.copyCount > 1 {
                changes[changes.startIndex].copyCount -= 1
            } else {
                changes = changes.dropFirst()
            }
        }
        var result = try RowChanges(rows.finish()).with(codes: codes)
        if includesPrevious { result.previous = try previous.finish() }
        return result
    }
}
