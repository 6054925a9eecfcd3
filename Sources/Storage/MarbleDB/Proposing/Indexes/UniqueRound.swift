import MarbleStore

/// Checks the writes of one verdict round against `UNIQUE` constraints, each as if it came first.
///
/// That is exact unless an earlier write of the round takes one of its values, or frees one. Such a write has to wait for the next round.
struct UniqueRound {
    /// The rows of a shard, and what a write does to them.
    typealias Shard = (capture: TableCapture, steps: [RowWrite])

    private let storage: TableStorage
    /// By the tables' IDs.
    private var values: [UInt64: KeyHashSet] = [:]

    init(storage: TableStorage) { self.storage = storage }

    /// Whether a write is accepted whatever becomes of the earlier ones. Throws its violation if there are none.
    ///
    /// - Parameter isLast: whether no write follows.
    mutating func admits(_ shards: [Shard], to table: Table, isLast: Bool) throws(DatabaseError)
        -> Bool
    {
        let isFirst: Bool = values[table.id] == nil
        if !isFirst || !isLast, noteValues(of: shards, table), !isFirst { return false }
        let checker = UniqueChecker(table, storage: storage)
        do throws(DatabaseError) {
            for (capture, steps) in shards { try checker?.check(steps, in: capture) }
        } catch {
            guard error.reason == .duplicateKey, !isFirst else { throw error }
            return false
        }
        return true
    }

    /// Returns whether one of the values may have been written before.
    private mutating func noteValues(of shards: [Shard], _ table: Table) -> Bool {
        var written: KeyHashSet = values.removeValue(forKey: table.id) ?? KeyHashSet()
        defer { values[table.id] = written }
        var isKnown: Bool = false
        for write in shards.flatMap(\.steps) where !write.isDelete {
            for (number, constraint) in table.indexes.unique.enumerated()
            where written.add(
                write.rows.valueHashes(columns: constraint.columns, domain: UInt64(number)))
            {
                isKnown = true
            }
        }
        return isKnown
    }
}
