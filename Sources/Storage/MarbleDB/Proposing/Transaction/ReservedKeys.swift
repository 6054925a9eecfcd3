import MarbleArrow
import MarbleStore
import Synchronization

/// The primary keys and `UNIQUE` values that a verdict depends on, as hashes (`docs/internals/verdicts.md`).
struct ReservedKeys: Sendable {
    /// Without the tables that have no key, to which the writes only append.
    let tableIDs: [UInt64]
    private let set: FilteredKeyHashes

    /// Of each write.
    var hashes: [[UInt64]] { self.set.lists }

    init(_ hashes: [[UInt64]], of tables: ReadSet, in catalog: Catalog) {
        set = FilteredKeyHashes(hashes)
        tableIDs = tables.tableNames.compactMap { catalog.byName[$0] }.filter(\.isKeyed).map(\.id)
    }

    /// - Parameter others: nil if they are unknown.
    func overlaps(_ others: [UInt64]?) -> Bool { others.map(set.intersects) ?? true }
}

/// Tells a gateway whether the upserts and merges of a table are worth hashing: only while writes to it need verdicts.
struct KeyHashDemand: ~Copyable, Sendable {
    private let rowCount: Atomic<Int> = Atomic(0)

    func noteVerdict() { rowCount.store(1 << 22, ordering: .relaxed) }

    func covers(rowCount count: Int) -> Bool {
        rowCount.load(ordering: .relaxed) > 0
            && rowCount.subtract(count, ordering: .relaxed).oldValue > 0
    }
}

extension Table {
    /// The hashes of the keys that a write changes, and of the `UNIQUE` values that it may take; nil if those depend on stored rows.
    func keyHashes(of rows: ArrowRecordBatch, _ operation: CommandOperation, layout: BatchLayout)
        -> [UInt64]?
    {
        guard isKeyed else { return [] }
        var hashes: [UInt64] = rows.keyHashes(columns: keyPositions(in: layout), domain: id)
        for (number, constraint) in indexes.unique.enumerated() where operation != .delete {
            var columns: [Int] = constraint.columns
            if case .someColumns(let given, let initial) = layout {
                columns = columns.filter { !initial.contains($0) }.compactMap(given.firstIndex(of:))
                guard columns.count == constraint.columns.count else {
                    // Existing rows keep their values, and new ones get a null.
                    if constraint.columns.allSatisfy({
                        keyPositions.contains($0) || !given.contains($0)
                    }) {
                        continue
                    }
                    return nil
                }
            }
            hashes += rows.valueHashes(columns: columns, domain: id &+ UInt64(number + 1) << 48)
        }
        return hashes
    }
}

extension ReadSet {
    /// Nil unless all rows were read by their keys.
    func keyHashes(in catalog: Catalog) -> [UInt64]? {
        var hashes: [UInt64] = []
        for (name, reads) in sortedTables where reads.hasRows {
            guard let table = catalog.byName[name], table.isKeyed, table.writeID == reads.id,
                !reads.isWhole, !reads.isStaged,
                reads.conditions.isEmpty, reads.keys.allSatisfy(table.fits(keys:))
            else { return nil }
            for keys in reads.keys {
                hashes += keys.keyHashes(columns: Array(keys.columns.indices), domain: table.id)
            }
        }
        return hashes
    }
}
