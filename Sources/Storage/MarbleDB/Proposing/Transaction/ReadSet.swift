package import MarbleArrow
import MarbleQuery
package import MarbleRaft
import MarbleStore

/// What a statement or transaction depends on: per table, the keys that it looked up and the conditions that it scanned by.
///
/// Its writes may be committed if no write after `index` overlaps the read set (precision locking: Jordan, Banerjee and Batman,
/// 1981; Neumann, Mühlbauer and Kemper, 2015).
package struct ReadSet: Sendable {
    /// A condition in the syntax of a ticket's `where`.
    struct Condition: Sendable {
        var text: String
        var parameters: [ScanParameter]

        /// Nil if the condition names a column that the schema lacks.
        func bound(to schema: ArrowSchema) -> RowCondition? {
            try? RowCondition(text, parameters: parameters.map(\.value), schema: schema)
        }
    }

    /// The reads of one table. Without keys and conditions, only the table's definition matters.
    struct TableReads: Sendable {
        /// The table's write ID in the snapshot.
        var id: UInt64
        /// Whether every row matters.
        var isWhole = false
        var conditions: [Condition] = []
        /// Batches with the key columns, in key order. For a table without a primary key, the rows that are deleted.
        var keys: [ArrowRecordBatch] = []
        var keyByteCount = 0
        var conditionByteCount: Int = 0

        /// The staging tables whose keys count as read; empty while the keys of a draft aren't staged, so that all keys count.
        var stagedKeys: [UInt64]?
        /// Whether rows are deleted by their ranks, which any other removal of rows invalidates.
        var usesRanks: Bool = false
        /// The ranks account for the expiries up to this entry; 0 if they are those of the snapshot (see `RankRebase`).
        var rankIndex: RaftIndex = 0

        /// On the leader: a later index than the snapshot's, up to which the table has been validated.
        var validatedIndex: RaftIndex = 0

        var isStaged: Bool { stagedKeys != nil || usesRanks }
        var hasRows: Bool { isWhole || !conditions.isEmpty || !keys.isEmpty || isStaged }

        mutating func widen() {
            self = TableReads(id: id, isWhole: true, usesRanks: usesRanks, rankIndex: rankIndex)
        }

        mutating func add(keys batch: ArrowRecordBatch) {
            guard !isWhole, batch.rowCount > 0 else { return }
            keys.append(batch)
            keyByteCount += batch.byteCount
            if keyByteCount > ReadSet.keyByteCountMax { widen() }
        }

        mutating func add(_ condition: Condition) {
            guard !isWhole else { return }
            conditions.append(condition)
            conditionByteCount += condition.text.utf8.count + 64 * (1 + condition.parameters.count)
            for case .text(let text) in condition.parameters {
                conditionByteCount += text.utf8.count
            }
            if conditions.count > ReadSet.conditionCountMax { widen() }
        }
    }

    /// The parts of a table's definition that can change while it keeps its ID.
    struct Settings: Sendable, Equatable {
        /// Including its constraints and indexes.
        var options: [TableOptions.Name: String] = [:]
        var partitionBy: [String]?
    }

    /// Past either limit, the whole table counts as read. This bounds the size of a commit and the cost of validating it.
    static let keyByteCountMax = 32 << 20
    static let conditionCountMax = 256

    /// The log index of the snapshot that was read.
    package var index: RaftIndex
    /// By table name.
    var tables: [String: TableReads] = [:]

    /// The tables of a verdict. For the verdict to stay exact, they must keep their definition version, and an expiry counts as a write.
    ///
    /// A transaction instead counts as earlier than an expiry. If it writes an expired row, the next expiry removes that.
    var tablesWithVerdicts: Set<String> = []

    /// Other tables that must keep their definition version. A leader of release 0.3 compares these values instead.
    var settings: [String: Settings] = [:]

    /// The rows or keys that a commit deletes, by table. Unlike `TableReads.keys`, they remain if the whole table was read.
    var deletes: [String: [ArrowRecordBatch]] = [:]

    /// An empty read set.
    package init(index: RaftIndex) { self.index = index }

    var sortedTables: [(key: String, value: TableReads)] { tables.sorted { $0.key < $1.key } }

    /// The names of the tables whose rows matter, sorted.
    package var tablesWithRows: [String] { tables.filter(\.value.hasRows).keys.sorted() }

    /// An estimate of its memory.
    package var memoryByteCount: Int {
        tables.values.reduce(0) {
            $0 + $1.keyByteCount + 512 * $1.keys.count + $1.conditionByteCount
        }
    }

    /// The same tables, with every row read.
    package var widened: ReadSet {
        var widened = self
        for name in tablesWithRows { widened.tables[name]?.widen() }
        return widened
    }

    /// Records that the writes to some tables have been validated up to an index.
    package mutating func rebase(tablesOf others: ReadSet, on index: RaftIndex) {
        for name in others.tables.keys { tables[name]?.validatedIndex = index }
    }

    /// The reads of one table alone.
    package func only(_ table: String) -> ReadSet {
        var reads = self
        reads.tables = tables.filter { $0.key == table }
        return reads
    }

    /// Records that a table must keep its definition.
    package mutating func add(definitionOf table: DatabaseState.TableOutline) {
        modify(table) { _ in }
    }

    /// Records that a table must also keep its options and its partitioning, because a publication replaces it.
    package mutating func add(settingsOf table: DatabaseState.TableOutline) {
        add(definitionOf: table)
        settings[table.name] = Settings(
            options: table.options.texts, partitionBy: table.partitionBy)
    }

    /// Records a scan, or with a nil condition a read of all rows.
    package mutating func add(
        scanOf table: DatabaseState.TableOutline, condition: String?,
        parameters: [ScanParameter] = []
    ) {
        modify(table) { reads in
            guard let condition else { return reads.widen() }
            reads.add(Condition(text: condition, parameters: parameters))
        }
    }

    /// Records a lookup of keys, whether rows have them or not.
    ///
    /// - Parameter keys: the key columns in key order, with the table's types and no nulls; whole rows if it has no primary key.
    package mutating func add(keys: ArrowRecordBatch, of table: DatabaseState.TableOutline) {
        modify(table) { $0.add(keys: keys) }
    }

    /// Records the deletes among the writes of its commit.
    mutating func set(deletesOf writes: [TableWrite]) {
        deletes = [:]
        for write in writes where write.operation == .delete {
            deletes[write.table, default: []].append(write.rows)
        }
    }

    /// Records what the changes in drafts depend on.
    mutating func add(changesOf drafts: [DraftChanges]) {
        for draft in drafts {
            if draft.table.isKeyed { tables[draft.name]?.stagedKeys = [] }
            // Rows that are deleted by value must not have expired either.
            let hasLostRows = draft.rows.hasLostRows || draft.rows.deleted.rowCount > 0
            if !draft.table.isKeyed, hasLostRows { tables[draft.name]?.usesRanks = true }
        }
    }

    /// Adds the reads of another set of the same snapshot.
    package mutating func formUnion(_ other: ReadSet) {
        tablesWithVerdicts.formUnion(other.tablesWithVerdicts)
        settings.merge(other.settings) { own, _ in own }
        for (name, added) in other.tables {
            var reads = tables.removeValue(forKey: name) ?? TableReads(id: added.id)
            if added.isWhole || added.stagedKeys != nil { reads.widen() }
            if added.usesRanks { reads.usesRanks = true }
            for condition in added.conditions { reads.add(condition) }
            for keys in added.keys { reads.add(keys: keys) }
            tables[name] = reads
        }
    }

    private mutating func modify(
        _ table: DatabaseState.TableOutline, _ body: (inout TableReads) -> Void
    ) {
        body(&tables[table.name, default: TableReads(id: table.id)])
    }

    /// The read set with the keys of the rows that met its conditions in the snapshot.
    ///
    /// The leader sees only the new values of written rows. These keys let it detect a row that was deleted, or changed so that
    /// it no longer meets a condition. A condition on key columns alone needs none, because a row's key never changes.
    package func completed(from snapshot: DatabaseState) throws(DatabaseError) -> ReadSet {
        var completed = self
        for (name, reads) in sortedTables where !reads.conditions.isEmpty {
            guard let (table, capture) = snapshot.tables[name], table.isKeyed else { continue }
            var reads = reads
            for condition in reads.conditions
            where condition.bound(to: table.options.typed(table.keySchema)) == nil {
                guard !reads.isWhole, let test = condition.bound(to: table.typedSchema) else {
                    reads.widen()
                    break
                }
                try withTableErrors(name) {
                    var scan = try StoreScan(
                        capture, schema: table.schema, columns: table.keyPositions, order: .stored,
                        offset: 0, rowCountMax: nil,
                        limit: ScanBatchLimit(rowCount: 65536, byteCount: 4 << 20),
                        keyColumns: table.keyPositions, indexes: table.indexes.columns,
                        condition: test)
                    while !reads.isWhole, let keys = try scan.next() { reads.add(keys: keys) }
                }
            }
            completed.tables[name] = reads
        }
        return completed
    }

    /// The same for the rows in the snapshot's remote shards.
    func completed(fromRemoteShardsOf snapshot: DatabaseState) async throws -> ReadSet {
        struct Widened: Error {}
        var completed = self
        for (name, reads) in sortedTables where !reads.conditions.isEmpty {
            guard let table = snapshot.tables[name]?.table, table.isKeyed,
                let remote = snapshot.remote(of: table)
            else { continue }
            var reads = reads
            do {
                for condition in reads.conditions
                where condition.bound(to: table.options.typed(table.keySchema)) == nil {
                    var request = ScanRequest(table: table.name)
                    request.columns = table.primaryKey
                    request.isUnordered = true
                    (request.condition, request.parameters) = (condition.text, condition.parameters)
                    try await remote.scan(request) { keys in
                        reads.add(keys: keys)
                        if reads.isWhole { throw Widened() }
                    }
                }
            } catch {
                // Also if a node that kept the snapshot has failed: other replicas can validate a read of the whole table.
                try Task.checkCancellation()
                reads.widen()
            }
            completed.tables[name] = reads
        }
        return completed
    }
}
