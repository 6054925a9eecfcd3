package import NIOCore

/// What the leader does for a commit in parts before it proposes the commit.
package struct CommitPreparation: Sendable {
    private let changes: [StagedTableChange]
    private let emptied: Set<String>
    /// The tables whose `UNIQUE` constraints the leader checks. The holders check those of distributed tables.
    private let constrained: [StagedTableChange]

    package init(_ commit: Commit, in database: Database) throws(DatabaseError) {
        try database.features.require(command: .prepareCommit)
        changes = try commit.staged.map { (reference) throws(DatabaseError) in
            try StagedTableChange(
                reference, in: database.catalog.current, storage: database.storage)
        }
        emptied = Set(commit.emptiedTables)
        constrained = changes.filter {
            !$0.table.indexes.unique.isEmpty && !database.isDistributed(table: $0.table.name)
        }
    }

    /// The command `prepare_commit`.
    package var command: ByteBuffer {
        CommandEncoder.prepareCommit(
            changes.map { change in
                var reference: StagedRowsReference = change.reference
                (reference.removed, reference.previousByteCount) = ([:], nil)
                return reference
            })
    }

    /// Blocks until this node could apply the commit quickly. Throws if its files can't be written.
    package func finish() throws(DatabaseError) {
        for change in changes {
            do throws(DatabaseError) { try change.prepare() } catch {
                throw error.namingFullDisk(table: change.table.name)
            }
        }
    }

    /// The rows that must not change between `checkConstraints` and the commit; nil if there is nothing to check.
    package var constrainedRows: ReadSet? {
        var reads: ReadSet = ReadSet(index: 0)
        for change in constrained {
            reads.tables[change.table.name] = ReadSet.TableReads(
                id: change.table.writeID, isWhole: true)
        }
        return constrained.isEmpty ? nil : reads
    }

    /// It blocks.
    package func checkConstraints() throws(DatabaseError) {
        for change in constrained {
            try change.check(shards: nil, isEmptied: emptied.contains(change.table.name))
        }
    }
}
