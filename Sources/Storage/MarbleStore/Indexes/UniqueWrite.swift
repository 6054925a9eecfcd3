package import MarbleArrow

/// Decides whether the rows of a table are still unique after a write, or after the writes of a transaction. Only the final state
/// counts: rows that are replaced or deleted free their values, whatever the order of the steps. It changes nothing.
package struct UniqueWrite {
    /// Rows, and what becomes of them. A delete from a table without a key has whole rows.
    package typealias Step = (rows: ArrowRecordBatch, change: StagedChange)

    /// A written row whose value another row has.
    package struct Duplicate: Sendable {
        /// In parentheses, after a space; empty if it is long.
        package var shownValue: String
        /// Whether the other row is in the table, and not among the written ones.
        package var isExisting: Bool
    }

    private let steps: [Step]
    private let keyColumns: [Int]
    /// Rows are numbered through all steps. This has the first number of each step.
    private var starts: [Int] = []
    /// The keys of all rows; sorted when the first hashes collide.
    private var keys: (keys: ChunkKeys, order: KeyOrder)?
    private var removed: RowIndex?

    /// - Parameter keyColumns: the table's.
    package init(_ steps: [Step], keyColumns: [Int]) {
        self.steps = steps.filter { $0.rows.rowCount > 0 }
        self.keyColumns = keyColumns
        var count: Int = 0
        for step in self.steps {
            starts.append(count)
            count += step.rows.rowCount
        }
    }

    /// The first written row that violates uniqueness, which is the same on all replicas.
    package mutating func firstDuplicate(in index: UniqueIndex) throws(StoreError) -> Duplicate? {
        let columns: [Int] = index.columns
        let values: [IndexValues?] = steps.map {
            $0.change.isDelete ? nil : IndexValues(of: $0.rows, columns: columns)
        }
        var entries: [RankedRow] = []
        for (own, start) in zip(values, starts) { own?.appendHashes(to: &entries, firstRow: start) }
        guard !entries.isEmpty else { return nil }
        RadixSort.sort(&entries)

        var first: (number: Int, isExisting: Bool) = (.max, false)
        var hashes: [UInt32] = []
        // For the hashes that several rows have: the first surviving row with each value.
        var crowded: [UInt32: [[UInt8]?: Int]] = [:]
        var start: Int = 0
        while start < entries.count {
            var end: Int = start + 1
            while end < entries.count, entries[end].rank == entries[start].rank { end += 1 }
            hashes.append(UInt32(entries[start].rank))
            if end - start > 1 {
                let (numbers, repeated) = survivors(among: entries[start..<end], values)
                crowded[UInt32(entries[start].rank)] = numbers
                first.number = min(first.number, repeated ?? .max)
            }
            start = end
        }

        let written: [ArrowRecordBatch] = steps.filter { !$0.change.isDelete }.map(\.rows)
        for (place, rows) in try index.rows(with: hashes, of: written) {
            let kept: [Int] = try untouched(rows, at: place, of: index)
            guard !kept.isEmpty else { continue }
            let existing = IndexValues(
                of: try index.take(kept, at: place, columns: columns), columns: columns)
            for case let value? in (0..<kept.count).lazy.map({ existing[$0] }) {
                let hash: UInt32 = IndexValues.hash(value)
                let position: Int = entries.indices.partitionPoint { entries[$0].rank >= hash }
                let numbers: [[UInt8]?: Int] =
                    crowded[hash]
                    ?? survivors(among: entries[position...].prefix(1), values).numbers
                if let number = numbers[value], number < first.number { first = (number, true) }
            }
        }
        guard first.number < .max else { return nil }
        let (step, row) = locate(first.number)
        return Duplicate(
            shownValue: steps[step].rows.shownKey(row, columns), isExisting: first.isExisting)
    }

    private func locate(_ number: Int) -> (step: Int, row: Int) {
        let step: Int = starts.indices.partitionPoint { starts[$0] > number } - 1
        return (step, number - starts[step])
    }

    /// Of the written rows that no later step replaces or deletes: the first one with each value, and the first that repeats one.
    private mutating func survivors(among entries: ArraySlice<RankedRow>, _ values: [IndexValues?])
        -> (numbers: [[UInt8]?: Int], repeated: Int?)
    {
        var numbers: [[UInt8]?: Int] = [:]
        var repeated: Int?
        for number in entries.lazy.map({ Int($0.row) }) {
            if !keyColumns.isEmpty, lastRow(withKey: number, of: sortedKeys().keys) != number {
                continue
            }
            let (step, row) = locate(number)
            let value: [UInt8]? = values[step]?[row]
            if numbers[value] == nil {
                numbers[value] = number
            } else {
                repeated = repeated ?? number
            }
        }
        return (numbers, repeated)
    }

    /// Those of a chunk's rows that no step replaces or deletes.
    private mutating func untouched(_ rows: [Int], at place: Int, of index: UniqueIndex)
        throws(StoreError) -> [Int]
    {
        guard keyColumns.isEmpty else {
            let own = ChunkKeys(
                of: try index.take(rows, at: place, columns: keyColumns), columns: keyColumns)
            return rows.indices.filter { lastRow(withKey: $0, of: own) == nil }.map { rows[$0] }
        }
        guard try indexRemovedRows() else { return rows }
        let whole: ArrowRecordBatch = try index.take(rows, at: place, columns: nil)
        let found = Set(removed?.matches(in: whole).map(\.row) ?? [])
        return rows.indices.filter { !found.contains($0) }.map { rows[$0] }
    }

    /// Indexes the rows that are deleted from a table without a key, and returns whether there are any.
    private mutating func indexRemovedRows() throws(StoreError) -> Bool {
        let batches: [ArrowRecordBatch] = steps.filter(\.change.isDelete).map(\.rows)
        guard removed == nil, !batches.isEmpty else { return !batches.isEmpty }
        removed = try gathering { RowIndex(try .concatenate(batches)) }
        return true
    }

    // MARK: Keys

    private mutating func sortedKeys() -> (keys: ChunkKeys, order: KeyOrder) {
        if let keys { return keys }
        var builder = ChunkKeysBuilder()
        for (rows, change) in steps {
            let columns: [Int] = if case .delete(let own) = change { own } else { keyColumns }
            let own = ChunkKeys(of: rows, columns: columns)
            for row in 0..<own.count { builder.append(own, row: row) }
        }
        let all: ChunkKeys = builder.finish()
        let sorted: (keys: ChunkKeys, order: KeyOrder) = (all, KeyOrder(sorting: all))
        keys = sorted
        return sorted
    }

    /// The number of the last row that has one of some keys.
    private mutating func lastRow(withKey position: Int, of sought: ChunkKeys) -> Int? {
        let (keys, order) = sortedKeys()
        return sought.withKey(position) { key in
            func compared(_ position: Int) -> Int {
                keys.withKey(order.row(at: position)) { ChunkKeys.compare($0, key) }
            }
            let end: Int = (0..<keys.count).partitionPoint { compared($0) > 0 }
            return end > 0 && compared(end - 1) == 0 ? order.row(at: end - 1) : nil
        }
    }
}

extension StagedChange {
    fileprivate var isDelete: Bool { if case .delete = self { true } else { false } }
}
