import MarbleArrow
package import MarbleRaft
package import MarbleReplication
import MarbleStore
import NIOCore

/// Derives a table's changes from the entries of the log, for a subscriber whose changes are no longer in memory.
///
/// It stops at the first entry whose changes it can't determine: a merge without `KeptValues`, an upsert that may be late, an
/// expiry, a commit in parts, an unknown command, or a multi-part batch whose first parts precede the range. If only other nodes
/// can have the kept values of some shards, the window has a gap.
package struct LoggedChanges: Sendable {
    /// The entry that it needs next.
    package private(set) var nextIndex: RaftIndex
    /// The last entry that it can take.
    package let end: RaftIndex
    /// Whether it has met an entry that it can't continue with.
    package private(set) var isStopped: Bool = false
    /// The size of the entries that it retains, because they are the earlier parts of a multi-part batch.
    package private(set) var stagedByteCount: Int = 0

    private let catalog: SharedCatalog
    private let writeID: UInt64
    private let effective: EffectiveEntries
    /// The entry up to which changes have been returned.
    private var index: RaftIndex
    /// The earlier parts of a multi-part batch.
    private var staged: (streamID: UInt64?, parts: [WriteCommand]) = (nil, [])

    /// Nil if the table has been renamed, emptied or given other columns since `index`, or if the entries' effects aren't known.
    ///
    /// - Parameter index: 0 stands for the table's beginning.
    init?(
        ofTable writeID: UInt64, after index: RaftIndex, through end: RaftIndex,
        _ effective: EffectiveEntries, catalog: SharedCatalog
    ) {
        let start: RaftIndex = index == 0 ? writeID : index
        guard start >= max(writeID, effective.begin, effective.breaks[writeID] ?? 0), start <= end
        else { return nil }
        // From the beginning, the first entry must be the one that created the table.
        nextIndex = index == 0 ? writeID : index + 1
        self.index = index
        self.end = end
        self.writeID = writeID
        self.effective = effective
        self.catalog = catalog
    }

    /// The changes of as many of the next entries as it can take; nil if that is none.
    ///
    /// - Parameter entries: in their inlined form.
    package mutating func window(of entries: [RaftEntry]) -> ChangeWindow? {
        let table: Table? = catalog.withLock { $0.byID[writeID] }
        var found: [TableChange] = []
        let start: RaftIndex = index
        for entry in entries where !isStopped && entry.index <= end {
            guard let table, table.writeID == writeID, entry.index == nextIndex,
                let changes = try? changes(of: entry, in: table)
            else {
                isStopped = true
                break
            }
            found += changes
            (index, nextIndex) = (entry.index, entry.index + 1)
        }
        return index == start ? nil : ChangeWindow(found, after: start, through: index)
    }

    /// What one of its windows has of the rows that another node lacks.
    ///
    /// - Parameter columns: the subscribed columns, in order; nil for all.
    package func shardChanges(in window: ChangeWindow, of shards: ShardSet, columns: [String]?)
        throws -> [ShardChange]
    {
        guard let table = catalog.withLock({ $0.byID[writeID] }), table.writeID == writeID else {
            return []
        }
        let schema = JournalColumns(table.schema, primaryKey: table.primaryKey).table
        let selected = try table.positions(of: columns, in: schema).map { schema.select($0) }
        return try zip(ChangeID.of(window.changes), window.changes).compactMap { id, change in
            try ShardChange(change, id: id, shards: shards, columns: selected ?? schema)
        }
    }

    /// Nil if they can't be determined.
    private mutating func changes(of entry: RaftEntry, in table: Table) throws -> [TableChange]? {
        guard entry.kind == .command else { return index == 0 ? nil : [] }
        let command: Command? = try? CommandDecoder.decode(entry.payload)
        // After a downgrade, a snapshot may cover entries that this version couldn't apply.
        if command == nil, CommandValidator.flaw(of: entry.payload) != nil { return nil }
        if index == 0 { return command?.operation == .createTable ? [] : nil }
        let writes: [WriteCommand] = (command?.writes ?? []).filter {
            table.writeIDs.contains($0.tableID)
        }
        if let write = writes.first, let part = write.part {
            if part.number == 0 { (staged, stagedByteCount) = ((write.streamID, []), 0) }
            let isNext: Bool =
                staged.streamID == write.streamID && staged.parts.count == part.number
            if isNext {
                staged.parts.append(write)
                stagedByteCount += entry.payload.readableBytes
            }
            guard part.role == .last else { return [] }
            stagedByteCount = 0
            let parts: [WriteCommand] = exchange(&staged, with: (nil, [])).parts
            guard effective.contains(entry.index) else { return [] }
            return isNext ? try change(of: parts, in: table, at: entry.index).map { [$0] } : nil
        }
        guard effective.contains(entry.index) else { return [] }
        if case .expireRows(let id, _)? = command, table.writeIDs.contains(id) { return nil }
        if command?.transaction?.staged.contains(where: { $0.tableID == writeID }) == true {
            return nil
        }
        var changes: [TableChange] = []
        for write in RowWrite.ordered(writes, by: \.operation) where write.rowCount > 0 {
            guard let change = try change(of: [write], in: table, at: entry.index) else {
                return nil
            }
            changes.append(change)
        }
        return changes
    }

    /// - Parameter parts: a whole batch, or all parts of one.
    private func change(of parts: [WriteCommand], in table: Table, at index: RaftIndex) throws
        -> TableChange?
    {
        guard let operation = parts.first?.operation,
            operation != .merge || parts[0].mergesWholeRows(into: table),
            operation != .upsert || parts[0].isExact || !table.options.declaresVersions
        else { return nil }
        var pieces: [ShardRows] = []
        for part in parts {
            pieces +=
                part.pieces == nil
                ? [ShardRows(shard: 0, rows: try table.batch(part))]
                : try BatchPieces.decode(part, for: table).pieces
        }
        guard operation == .merge else {
            return TableChange(pieces.map(\.rows), operation, of: table, at: index)
        }
        return try change(merging: pieces, of: parts[0], in: table, at: index)
    }

    private func change(
        merging logged: [ShardRows], of command: WriteCommand, in table: Table, at index: RaftIndex
    ) throws -> TableChange? {
        let values = effective.keptValues(at: index)
        let merge = try MergeResolver(command, to: table)
        var (pieces, isDivided) = (logged, command.pieces != nil)
        if !isDivided {
            guard let shardCount = values?.descriptor.shardCount else { return nil }
            if shardCount > 0 {
                // The values are in the order in which the table has divided the rows.
                guard let partitioning = table.partitioning, partitioning.shardCount == shardCount
                else { return nil }
                pieces = try merge.divide(.joining(logged.map(\.rows)), by: partitioning).pieces
                isDivided = true
            }
        }
        let known = try values?.completing(pieces, by: merge) ?? []
        var change = TableChange(known.map(\.rows), .merge, of: table, at: index)
        if isDivided {
            change.batchShards = known.map(\.shard)
            change.missingShards = ShardSet(shards: pieces.map(\.shard))
                .subtracting(ShardSet(shards: change.batchShards))
            // The rows that other nodes supply differ from the logged ones only in their kept values.
            change.byteCount += pieces.reduce(0) {
                $0 + (change.missingShards[$1.shard] ? $1.rows.byteCount : 0)
            }
        }
        return change
    }
}
