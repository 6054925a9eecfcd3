import MarbleStore

/// Checks rows against the `UNIQUE` constraints of a table. It changes nothing.
///
/// A violation has the reason `duplicateKey`. An error whose cause is a `StoreError` concerns only this node.
struct UniqueChecker {
    let table: Table
    private let directory: TableDirectory?

    /// Nil if the table has no constraint to check.
    init?(_ table: Table, storage: TableStorage) {
        guard !table.indexes.unique.isEmpty else { return nil }
        self.table = table
        directory = storage.files?.directory
    }

    /// Throws if some rows would have duplicates after the writes.
    func check(_ writes: [RowWrite], in capture: TableCapture) throws(DatabaseError) {
        guard !writes.allSatisfy(\.isDelete) else { return }
        var write = UniqueWrite(writes.map { ($0.rows, $0.change) }, keyColumns: table.keyPositions)
        for constraint in table.indexes.unique {
            let duplicate: UniqueWrite.Duplicate? = try withTableErrors(table.name) {
                try write.firstDuplicate(
                    in: UniqueIndex(of: capture, on: constraint.columns, directory: directory))
            }
            guard let duplicate else { continue }
            throw violation(
                of: constraint, value: duplicate.shownValue,
                duplicate.isExisting
                    ? "another row has it, so nothing was written; change the value, or update that row"
                    : "several of the written rows have it, so nothing was written; give each another value"
            )
        }
    }

    /// Throws if some rows of a capture have the values of others.
    func check(
        added: TableCapture, in capture: TableCapture, shard: Int, by validation: UniqueValidation
    ) throws(DatabaseError) {
        for constraint in table.indexes.unique where added.rowCount > 0 {
            let value: String? = try withTableErrors(table.name) {
                try validation.search(
                    UniqueIndex(of: capture, on: constraint.columns, directory: directory),
                    shard: shard, suspects: added
                ).duplicate
            }
            guard let value else { continue }
            throw violation(
                of: constraint, value: value,
                "several rows would have it, so nothing was written; give each another value")
        }
    }

    /// Throws if the rows of an earlier definition of the table violate a constraint that it didn't have.
    ///
    /// - Parameters:
    ///   - captures: by shard.
    ///   - shards: nil for all.
    /// - Returns: how many rows no earlier call had checked.
    @discardableResult
    func checkAdded(since earlier: Table, in captures: [TableCapture], shards: [Int]? = nil)
        throws(DatabaseError) -> Int
    {
        var checkedCount: Int = 0
        for constraint in table.indexes.unique(beyond: earlier.indexes) {
            for shard in shards ?? Array(captures.indices) {
                let (value, rowCount) = try withTableErrors(table.name) {
                    try earlier.validation.search(
                        UniqueIndex(
                            of: captures[shard], on: constraint.columns, directory: directory),
                        shard: shard)
                }
                checkedCount += rowCount
                guard let value else { continue }
                throw violation(
                    of: constraint, value: value,
                    "several existing rows have it, so the constraint wasn't added; remove the duplicates first"
                )
            }
        }
        return checkedCount
    }

    private func violation(of constraint: TableIndexes.Unique, value: String, _ cause: String)
        -> DatabaseError
    {
        let columns: String = constraint.declared.columns.joined(separator: ", ")
        return DatabaseError(
            .alreadyExists,
            "duplicate value\(value) violates the UNIQUE constraint \"\(constraint.declared.name)\" on (\(columns)) of table \"\(table.name)\": \(cause)",
            reason: .duplicateKey)
    }
}

extension TableStorage {
    /// Runs a check while an entry is applied. An error that other nodes may not get fails this node instead of the entry.
    ///
    /// - Parameter check: isn't called for a table without constraints, nor for a distributed one, whose shards give a verdict.
    func checkUnique(in table: Table, _ check: (UniqueChecker) throws(DatabaseError) -> Void)
        throws(DatabaseError)
    {
        guard let checker = UniqueChecker(table, storage: self), !table.isDistributed else {
            return
        }
        do throws(DatabaseError) { try check(checker) } catch {
            if let cause = error.cause as? StoreError { fail(cause) }
            throw error
        }
    }
}
