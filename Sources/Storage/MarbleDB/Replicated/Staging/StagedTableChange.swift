import MarbleArrow
import MarbleReplication
import MarbleStore
import Synchronization

/// A `StagedRowsReference` with this node's tables.
struct StagedTableChange: Sendable {
    let reference: StagedRowsReference
    var table: Table
    private let rows: Table?
    private let deletedKeys: Table?
    private let storage: TableStorage

    /// Throws unless the staging tables exist and fit the table, on which all replicas agree.
    init(_ reference: StagedRowsReference, in catalog: Catalog, storage: TableStorage)
        throws(DatabaseError)
    {
        guard let table = catalog.byID[reference.tableID], table.writeID == reference.tableID,
            !table.isJournalSegment
        else {
            throw .outdatedDefinition
        }
        func staging(_ id: UInt64, _ schema: ArrowSchema, key: [Int]) throws(DatabaseError)
            -> Table?
        {
            guard id != 0 else { return nil }
            guard let staging = catalog.byID[id], StagingTable.isName(staging.name),
                staging.id == staging.writeID
            else {
                throw .conflict(
                    "\"\(table.name)\" had staged rows that were discarded before their commit. Retry the transaction"
                )
            }
            guard staging.schema.hasSameTypes(as: schema), staging.keyPositions == key,
                staging.partitioning == table.partitioning
            else {
                throw .conflict(
                    "\"\(table.name)\" was partitioned while rows were staged. Retry the transaction"
                )
            }
            return staging
        }
        (self.reference, self.table, self.storage) = (reference, table, storage)
        rows = try staging(reference.rows.tableID, table.schema, key: table.keyPositions)
        deletedKeys = try staging(
            reference.deletedKeys.tableID, table.hasRowHash ? table.schema : table.keySchema,
            key: Array(table.keyPositions.indices))
    }

    private var removals: StagedRemovals? {
        guard table.hasRowHash, let deletedKeys else { return nil }
        return deletedKeys.removals.storeIfNil(StagedRemovals(schema: table.schema))
    }

    var stagingTables: [Table] { [rows, deletedKeys].compactMap { $0 } }

    var shardCount: Int { table.partitioning?.shardCount ?? 1 }

    /// For each shard that this node has of all the tables: its current rows, and what the commit does to them.
    func shards() -> [(target: TableCapture, adoption: Adoption)] {
        let captures: [TableCapture?] = [table, rows, deletedKeys].map { $0?.store.capture() }
        let count: Int = captures[0]?.shards?.held.count ?? 1
        return (0..<count).compactMap { shard in
            let own: [TableCapture] = captures.compactMap { capture in
                guard let shards = capture?.shards else { return capture ?? .empty }
                return shards.held.count == count && shards.held[shard]
                    ? shards.captures[shard] : nil
            }
            guard own.count == captures.count else { return nil }
            let adoption: Adoption = Adoption(
                shard: shard, rows: own[1], deletedKeys: own[2], removed: reference.removed[shard],
                displaced: table.isKeyed ? stagingTables.first?.displaced : nil,
                removals: removals, directory: storage.files?.directory)
            return (own[0], adoption)
        }
    }

    /// Does the slow part of applying the commit to this node's shards, and changes nothing. It blocks.
    func prepare() throws(DatabaseError) {
        try checkIntact()
        for (target, adoption) in shards() { _ = try result(of: adoption, on: target) }
    }

    /// Throws if the commit would violate a `UNIQUE` constraint. It blocks.
    ///
    /// - Parameters:
    ///   - required: the shards to check, which this node must have; nil for all.
    ///   - isEmptied: whether the commit empties the table first.
    func check(shards required: ShardSet?, isEmptied: Bool) throws(DatabaseError) {
        try checkIntact()
        let required: ShardSet = required ?? .all(shardCount)
        let shards: [(target: TableCapture, adoption: Adoption)] = shards().filter {
            required[$0.adoption.shard]
        }
        guard shards.count == required.shards.count else { throw .lacks(required) }
        for (target, adoption) in shards {
            let result: TableCapture = try result(of: adoption, on: isEmptied ? .empty : target)
            guard let validation = rows?.validation else { continue }
            try UniqueChecker(table, storage: storage)?.check(
                added: adoption.rows, in: result, shard: adoption.shard, by: validation)
        }
    }

    private func checkIntact() throws(DatabaseError) {
        for involved in [table] + stagingTables { try involved.checkIntact() }
    }

    private func result(of adoption: Adoption, on target: TableCapture) throws(DatabaseError)
        -> TableCapture
    {
        var result: TableCapture = target
        try withTableErrors(table.name) {
            try storage.waitingForFiles(ofMerges: true) { () throws(StoreError) in
                result = try adoption.prepare(for: target)
            }
        }
        return result
    }
}
