import MarbleArrow
import MarbleArrowNIO
package import MarbleReplication
import MarbleStore
package import NIOCore

/// A command that the root's leader is about to propose.
package struct PlannedWrite: Sendable {
    /// Without a trailer.
    package var command: ByteBuffer
    /// What it links to; `RaftLink.placeholder` for a piece that isn't at hand.
    package var pieces: [ByteBuffer]
    /// What it depends on, if it is a commit.
    package var reads: ReadSet?

    package init(command: ByteBuffer, pieces: [ByteBuffer] = [], reads: ReadSet? = nil) {
        self.command = command
        self.pieces = pieces
        self.reads = reads
    }
}

/// Gives the verdicts of this node's shards on planned writes, and tells the leader which writes need one. It changes nothing.
package struct WriteChecker: Sendable {
    /// What a write involves.
    package struct Scope: Sendable {
        /// The shards whose verdict it needs.
        package var shards: ShardSet = []
        /// All rows of the distributed tables that it reads or writes.
        package var tables = ReadSet(index: 0)
        /// Whether it needs a verdict, even if that is of no shard.
        package var needsVerdict = false
        /// Whether replicas read its verdict. They don't if only its reads need one, so they would apply it despite a refusal.
        package var obeysVerdict: Bool = false
        /// Whether it can't be checked together with other writes.
        package var isExclusive = false
        /// Whether a write of other keys could free a `UNIQUE` value that it needs.
        package var takesUniqueValues: Bool = false
    }

    /// Rows of a write in one shard.
    private struct Rows {
        var table: Table
        var operation: CommandOperation
        var shard: Int
        var write: RowWrite
        /// Nil unless the write is a merge that the rows can refuse. Other merges count as upserts.
        var merge: MergeResolver?
        /// Whether some columns hold defaults, which existing rows don't take.
        var hasDefaults: Bool

        /// The rows without values that may not be the table's afterward. Defaults could make a merge pass for whole rows.
        var known: ArrowRecordBatch { hasDefaults ? write.keys : write.rows }
    }

    private let database: Database

    package init(_ database: Database) { self.database = database }

    private func table(_ writeID: UInt64) -> Table? {
        database.catalog.withLock { $0.byID[writeID] }.flatMap { $0.partitioned == nil ? nil : $0 }
    }

    // MARK: On the leader

    /// Whether a write can go to the log unchecked. It decodes nothing, and returns false when in doubt.
    package func needsNoVerdict(_ payload: ByteBuffer) -> Bool {
        guard let operation = CommandFormat.operation(of: payload), operation.isWrite,
            let id: UInt64 = payload.getInteger(
                at: payload.readerIndex + CommandFormat.tableIDOffset, endianness: .little)
        else { return false }
        guard let table = table(id), table.isKeyed else { return true }
        return operation == .upsert && table.indexes.unique.isEmpty
    }

    /// Whether checking the pieces of some commands takes longer than a call to another node.
    package static func isBulk(_ payloads: some Sequence<ByteBuffer>) -> Bool {
        payloads.reduce(0) { count, payload in
            guard let prefix = try? CommandDecoder.prefix(of: ArrowBuffer(payload)),
                prefix.hasPieces
            else { return count }
            return count + min(prefix.rowCount, 1024)
        } >= 1024
    }

    /// The extra time that checking a command may take, if it may have to read whole tables.
    package static func scanTime(of payload: ByteBuffer) -> Duration? {
        let operation: CommandOperation? = CommandFormat.operation(of: payload)
        let staged: [StagedRowsReference] =
            operation == .commit
            ? (try? CommandDecoder.decode(payload))?.transaction?.staged ?? [] : []
        guard !staged.isEmpty || [.rewrite, .addedUnique].contains(operation?.traits.verdict) else {
            return nil
        }
        return staged.reduce(.seconds(120)) {
            $0 + .seconds(min($1.changedRowCount / 100_000, 86400))
        }
    }

    /// Whether a record's batch was divided among fewer shards than there are now, or was inlined before the database
    /// was distributed.
    package func isOutdated(_ record: ByteBuffer) -> Bool {
        guard let layout = database.shardLayout, let summary = BatchPieces.Summary(record: record)
        else { return false }
        return summary.shardCount != layout.shardCount
            || RaftLinks.linkCount(in: record) == 0
                && (try? CommandDecoder.prefix(of: ArrowBuffer(record)))?.rowCount != 0
    }

    /// Empty for a database that isn't distributed, and for a command that will be refused anyway.
    package func scope(of write: PlannedWrite) -> Scope {
        var scope = Scope()
        guard let layout = database.shardLayout else { return scope }
        let all = ShardSet.all(layout.shardCount)
        func add(_ table: Table, needing shards: ShardSet?) {
            scope.tables.tables[table.name] = ReadSet.TableReads(id: table.writeID, isWhole: true)
            scope.shards.formUnion(shards ?? [])
            guard shards != nil else { return }
            scope.needsVerdict = true
            scope.tables.tablesWithVerdicts.insert(table.name)
        }
        func add(_ command: WriteCommand) {
            guard let table = table(command.tableID) else { return }
            guard command.needsVerdict(in: table) else { return add(table, needing: nil) }
            let pieces = try? rows(of: command, in: table, shards: all)
            let shards = ShardSet(shards: (pieces ?? []).map(\.shard))
            add(table, needing: shards.union(BatchPieces.missingShards(of: command)))
            if command.part != nil { scope.isExclusive = true }
            if !table.indexes.unique.isEmpty { scope.takesUniqueValues = true }
        }
        let command = try? CommandDecoder.decode(write.command, attachments: write.pieces)
        let staged: [Table] = command?.transaction?.staged.compactMap { table($0.tableID) } ?? []
        for table in (command.map(wholeTables) ?? []) + staged {
            add(table, needing: all)
            scope.isExclusive = true
        }
        for command in command?.writes ?? [] { add(command) }
        scope.obeysVerdict = scope.needsVerdict
        for (name, reads) in write.reads?.tables ?? [:] where reads.hasRows {
            guard let table = database.catalog.withLock({ $0.byName[name] }),
                let captures = table.store.capture().shards
            else {
                scope.isExclusive = true
                continue
            }
            add(table, needing: reads.shards(in: captures, of: table))
        }
        return scope
    }

    /// The hashes of all keys that commands without pieces read or write; nil if their verdicts may depend on other rows.
    package func keyHashes(of payloads: [ByteBuffer], reads: ReadSet?) -> [UInt64]? {
        let catalog: Catalog = database.catalog.current
        guard let read = (reads ?? ReadSet(index: 0)).keyHashes(in: catalog) else { return nil }
        return WriteFootprint(payloads, in: catalog).keyHashes.map { $0 + read }
    }

    /// The tables that a command needs all shards for.
    private func wholeTables(of command: Command) -> [Table] {
        let (operation, id, _) = command.head
        let own: [UInt64] = id.map { [$0] } ?? []
        switch operation.traits.verdict {
        case .never: return []
        case .rows: return command.transaction?.truncations.compactMap { table($0.tableID) } ?? []
        case .rowCount, .rewrite: return own.compactMap(table)
        case .addedUnique:
            if case .setOptions(_, let change) = command, !change.mayAddUnique { return [] }
            return own.compactMap(table)
        case .availability: return own.compactMap { database.catalog.current.byID[$0] }
        }
    }

    // MARK: On a holder

    /// Checks writes that are to be applied in this order, to the tables as they are now.
    ///
    /// - Returns: nil for a write whose verdict depends on an earlier one's. It has to be checked again after that.
    /// - Throws: `shardUnavailable` unless this node has the shards, with this many in all.
    package func verdicts(on writes: [PlannedWrite], shards: ShardSet, of shardCount: Int)
        throws(DatabaseError) -> [Verdict?]
    {
        guard database.shardLayout?.shardCount == shardCount,
            database.skippedShards?.isDisjoint(with: shards) == true
        else { throw .lacks(shards) }
        try checkUndamaged(for: writes)
        if Self.isBulk(writes.lazy.map(\.command)),
            (try? areNewInserts(writes, shards: shards)) == true
        {
            try checkUndamaged(for: writes)
            return writes.map { _ in .accepted(rowCount: 0) }
        }
        var earlier: [Rows] = []
        var keys: KeyHashSet = KeyHashSet()
        var unique = UniqueRound(storage: database.storage)
        var verdicts: [Verdict?] = []
        for write in writes {
            do throws(DatabaseError) {
                let command = try CommandDecoder.decode(write.command, attachments: write.pieces)
                var rows: [Rows] = []
                for command in command.writes {
                    guard let table = table(command.tableID) else { continue }
                    rows += try self.rows(of: command, in: table, shards: shards)
                }
                defer { earlier += rows }
                var dependsOnEarlier = false
                for rows in rows where writes.count > 1 && rows.table.isKeyed {
                    let isKnown: Bool = keys.add(
                        rows.write.rows.keyHashes(
                            columns: rows.write.keyColumns, domain: rows.table.id))
                    // The first write is never deferred, although its own rows may repeat a key.
                    if isKnown, rows.operation != .upsert, !verdicts.isEmpty {
                        dependsOnEarlier = true
                    }
                }
                if let reads = write.reads, try overlaps(reads, earlier, shards: shards) {
                    dependsOnEarlier = true
                }
                var rowCount: Int = 0
                for table in wholeTables(of: command)
                where table.partitioned != nil && !dependsOnEarlier {
                    rowCount += try captures(of: table, shards).capture(of: shards.shards).rowCount
                    try rewrite(table, by: command, shards: shards)
                }
                for reference in command.transaction?.staged ?? []
                where table(reference.tableID) != nil {
                    let change: StagedTableChange = try StagedTableChange(
                        reference, in: database.catalog.current, storage: database.storage)
                    try change.check(
                        shards: shards,
                        isEmptied: command.transaction?.empties(change.table) == true)
                }
                var constrained: [(Table, [UniqueRound.Shard])] = []
                for (_, own) in rows.groups(by: \.table.id) {
                    let run = try dryRun(
                        own, in: own[0].table, isDeferred: dependsOnEarlier,
                        isEmptied: command.transaction?.empties(own[0].table) == true)
                    rowCount += run.deletedCount
                    if !own[0].table.indexes.unique.isEmpty {
                        constrained.append((own[0].table, run.shards))
                    }
                }
                for (table, steps) in constrained
                where try !unique.admits(
                    steps, to: table, isLast: verdicts.count + 1 == writes.count)
                {
                    dependsOnEarlier = true
                }
                verdicts.append(dependsOnEarlier ? nil : .accepted(rowCount: rowCount))
            } catch {
                // Another holder's files may be intact.
                guard error.reason != .shardUnavailable, error.cause as? StoreError == nil
                else { throw error }
                verdicts.append(.refused(error))
            }
        }
        try checkUndamaged(for: writes)
        return verdicts
    }

    /// Throws if damage may have influenced the verdicts, so that the leader asks another holder.
    private func checkUndamaged(for writes: [PlannedWrite]) throws(DatabaseError) {
        try database.storage.checkUndamaged()
        let damage: DamageGuard = DamageGuard(database)
        for write in writes { try damage.checkIntact(write.command, reads: write.reads) }
    }

    /// Whether the writes only insert distinct new keys into one table. A capture has no index, and would be searched chunk by chunk.
    private func areNewInserts(_ writes: [PlannedWrite], shards: ShardSet) throws -> Bool {
        guard
            writes.allSatisfy({
                $0.reads == nil && CommandFormat.operation(of: $0.command) == .insert
            })
        else { return false }
        var all: [Rows] = []
        for write in writes {
            guard
                case .write(let command) = try CommandDecoder.decode(
                    write.command, attachments: write.pieces),
                let table = table(command.tableID), table.isKeyed, table.indexes.unique.isEmpty,
                all.first?.table ?? table === table
            else { return false }
            all += try rows(of: command, in: table, shards: shards)
        }
        guard let table = all.first?.table else { return true }
        return try all.groups(by: \.shard).allSatisfy { shard, rows in
            let keys: ArrowRecordBatch = try .concatenate(rows.map(\.write.keys))
            return database.progress.betweenEntries {
                // A table that has been replaced has handed over its index.
                self.table(table.writeID) === table
                    && table.partitioned?.areNew(keys: keys, in: shard) == true
            }
        }
    }

    /// Whether a read set overlaps earlier planned writes. Throws a conflict if it overlaps applied ones.
    private func overlaps(_ reads: ReadSet, _ earlier: [Rows], shards: ShardSet)
        throws(DatabaseError) -> Bool
    {
        let validator = try ReadSetValidator(reads, database)
        try validator.checkApplied(
            after: reads.index, in: shards, of: database.shardLayout?.shardCount ?? 0)
        return earlier.contains {
            validator.overlaps($0.known, of: $0.table, isDelete: $0.operation == .delete)
        }
    }

    /// Applies a command's writes to captures of one table's shards. Throws what applying the command would, apart from
    /// `UNIQUE` violations.
    ///
    /// - Parameter isDeferred: whether it waits for an earlier write, so that only the values which it names are known.
    private func dryRun(_ all: [Rows], in table: Table, isDeferred: Bool, isEmptied: Bool)
        throws(DatabaseError) -> (
            deletedCount: Int, shards: [UniqueRound.Shard]
        )
    {
        let readsKeys: Bool =
            !isDeferred && table.isKeyed && all.contains { $0.operation != .upsert }
        guard readsKeys || !table.indexes.unique.isEmpty else { return (0, []) }
        let before: [TableCapture] = try captures(of: table, ShardSet(shards: all.map(\.shard)))
            .captures.map { isEmptied ? .empty : $0 }
        var after: [TableCapture] = before
        var steps: [Int: [RowWrite]] = [:]
        var (deletedCount, byteCountMax): (Int, Int) = (0, Table.batchByteCountMax)
        do throws(StoreError) {
            for rows in RowWrite.ordered(all, by: \.operation) {
                if let merge = rows.merge {
                    guard readsKeys else { continue }
                    steps[rows.shard, default: []] += try merge.rows(
                        for: rows.write.rows, in: before[rows.shard], byteCountMax: &byteCountMax
                    ).map { RowWrite(.upsert, $0, to: table) }
                } else {
                    steps[rows.shard, default: []].append(rows.write)
                    let count: Int = readsKeys ? try rows.write.apply(to: &after[rows.shard]) : 0
                    if rows.write.isDelete { deletedCount += count }
                }
            }
        } catch {
            throw DatabaseError(error.withoutRowNumbers, table: table.name)
        }
        return (deletedCount, steps.sorted { $0.key < $1.key }.map { (before[$0.key], $0.value) })
    }

    /// Rewrites the shards into a table that is thrown away, to see whether their rows fit the new columns, or checks their
    /// rows against a new constraint.
    private func rewrite(_ table: Table, by command: Command, shards: ShardSet)
        throws(DatabaseError)
    {
        var configuration = StoreConfiguration()
        configuration.heldShards = Set(shards.shards)
        let limit = database.configuration.scanLimit(columnCount: 0)
        switch command {
        case .alterTable(let command):
            guard command.tableID == table.writeID else { return }
            _ = try table.altered(
                command.schemaMessage, at: .max, limit: limit, store: configuration)
        case .redefineTable(let command):
            guard command.tableID == table.writeID, !command.sources.isEmpty else { return }
            _ = try table.redefined(by: command, at: .max, limit: limit, store: configuration)
        case .setOptions(_, let change):
            let checker = UniqueChecker(
                try table.changingOptions(by: change), storage: database.storage)
            try checker?.checkAdded(
                since: table, in: captures(of: table, shards).captures, shards: shards.shards)
        case .write, .transaction, .createTable, .dropTable, .truncateTable, .publishTable,
            .changeColumns, .addColumns, .partitionTable, .changeObject, .setLayout, .adoptShards,
            .compactTable, .compactUnkeyedTable, .expireRows, .expireChanges, .rewriteRuns, .pin,
            .unpin, .prepareCommit, .prepareUnique, .setMemtableScale, .holdChanges, .sealTable,
            .advanceWatermark:
            break
        }
    }

    private func captures(of table: Table, _ shards: ShardSet) throws(DatabaseError)
        -> ShardCaptures
    {
        let capture = table.store.capture()
        guard let captures = capture.shards, capture.missingShards.isDisjoint(with: shards),
            shards.isSubset(of: .all(captures.held.count))
        else { throw .lacks(shards) }
        return captures
    }

    /// The rows that are at hand of a write, in some shards. The last part of a large batch stands for all parts.
    private func rows(of command: WriteCommand, in table: Table, shards: ShardSet)
        throws(DatabaseError) -> [Rows]
    {
        let layout: BatchLayout = try table.layout(command.layout, writtenAs: command.tableID)
        let merge: MergeResolver? =
            command.needsResolver(in: table) && command.needsVerdict(in: table)
            ? try MergeResolver(command, to: table) : nil
        let operation: CommandOperation =
            merge != nil ? .merge : command.operation == .merge ? .upsert : command.operation
        var pieces: [ShardRows] = []
        if command.pieces != nil {
            pieces = try BatchPieces.decode(command, for: table).pieces
        } else if let partitioning = table.partitioning {
            let staged = database.rows.staged.flatMap { staged in
                command.part.map { staged.isContinued(by: command, $0) } == true
                    ? staged.parts : nil
            }
            for batch in (staged ?? []) + [try table.batch(command)] {
                // Without a hash, the shard depends on the entry's index. Any shard may have to test conditions on the rows.
                guard partitioning.isHashed else {
                    pieces += shards.shards.prefix(1).map { ShardRows(shard: $0, rows: batch) }
                    continue
                }
                do throws(StoreError) {
                    pieces += try partitioning.split(
                        batch, keyColumns: table.keyPositions(in: layout))
                } catch {
                    throw DatabaseError(
                        error.code == .piecesTooLarge ? .resourceExhausted : .internalError,
                        error.message)
                }
            }
        }
        if let merge { pieces = try withTableErrors(table.name) { try merge.joining(pieces) } }
        return pieces.filter { shards[$0.shard] }.map {
            Rows(
                table: table, operation: operation, shard: $0.shard,
                write: RowWrite(operation, $0.rows, layout: layout, to: table), merge: merge,
                hasDefaults: !command.layout.initialColumns.isEmpty)
        }
    }
}

extension ReadSet.TableReads {
    /// The shards in which a write could overlap the reads.
    fileprivate func shards(in captures: ShardCaptures, of table: Table) -> ShardSet {
        let all = ShardSet.all(captures.held.count)
        guard !isWhole, !isStaged, id == table.writeID else { return all }
        var shards: ShardSet = []
        for condition in conditions {
            let matching = condition.bound(to: table.typedSchema).flatMap {
                captures.shards(matching: $0, keyColumns: table.keyPositions)
            }
            shards.formUnion(matching.map(ShardSet.init(shards:)) ?? all)
        }
        for batch in keys {
            guard table.fits(keys: batch) else { return all }
            shards.formUnion(ShardSet(shards: captures.shards(withKeys: batch)))
        }
        return shards
    }
}

extension ReadSet {
    /// The names of its tables, sorted.
    package var tableNames: [String] { tables.keys.sorted() }

    /// Equal for the same tables, and rarely otherwise.
    package var tablesHash: UInt64 {
        sortedTables.reduce(0) { $0 &* 0x100_0000_01B3 &+ $1.value.id }
    }

    /// The read set without the rows of some tables, whose definitions still matter.
    package func withoutRows(of others: ReadSet) -> ReadSet {
        var reads = self
        for (name, table) in tables where others.tables[name] != nil {
            reads.tables[name] = TableReads(id: table.id)
        }
        return reads
    }

    /// The reads of those tables that another read set has too.
    package func only(tablesOf others: ReadSet) -> ReadSet {
        var reads = self
        reads.tables = tables.filter { others.tables[$0.key] != nil }
        return reads
    }
}
