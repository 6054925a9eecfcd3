import MarbleArrow
import MarbleReplication
import MarbleStore
import NIOCore

/// Turns the batch of a merge into the whole rows that an upsert then writes, and drops the late rows of a merge or an upsert.
/// It changes nothing, so a refusal is atomic.
struct MergeResolver {
    /// What a reader of the log needs to know of a merge of whole rows.
    enum Effect: Sendable, Equatable {
        /// It has written its rows as they are in the log.
        case verbatim
        case kept(KeptValues)
        /// It may have dropped late rows, or the table has failed.
        case unknown
    }

    /// In a distributed table, a merge of more rows needs a verdict, because only the shards know how large its result is.
    private static let uncheckedRowCountMax: Int = 4096

    private let table: Table
    private let merge: RowMerge
    /// The table's positions of the batch's columns, and of those among them that only new rows take.
    private let given: [Int]
    private let initial: [Int]

    init(_ command: WriteCommand, to table: Table) throws(DatabaseError) {
        let layout: BatchLayout =
            command.operation == .upsert
            ? .someColumns(Array(table.schema.fields.indices), initial: [])
            : try table.layout(command.layout, writtenAs: command.tableID)
        guard case .someColumns(let given, let initial) = layout
        else { throw DatabaseError(.dataLoss, "a command's columns don't match its table") }
        (self.table, self.given, self.initial) = (table, given, initial)
        merge = RowMerge(
            given, initial: initial, of: table.schema, keyColumns: table.keyPositions,
            versionColumn: table.versionPosition)
    }

    /// Whether the rows of a distributed table can refuse a merge.
    static func needsVerdict(_ command: WriteCommand, in table: Table) -> Bool {
        command.part != nil || command.rowCount > uncheckedRowCountMax
            || (try? MergeResolver(command, to: table))?.merge.requiredColumn != nil
    }

    /// The rows for an ordinary table.
    func rows(for batch: ArrowRecordBatch, in store: any ShardStore) throws(StoreError)
        -> RowMerge.Merged
    {
        var byteCountMax: Int = Table.batchByteCountMax
        let parts: [RowMerge.Merged] = try merge.rows(
            for: batch, in: store, byteCountMax: &byteCountMax)
        guard parts.count > 1 else { return parts.first ?? (.empty(table.schema), 0) }
        return (try .joining(parts.map(\.rows)), parts.reduce(0) { $0 + $1.byteCount })
    }

    /// The columns that an existing row keeps.
    private var kept: [Int] {
        let all = table.schema.fields.indices
        return given.count == all.count ? initial : initial + Set(all).subtracting(given).sorted()
    }

    var keptSchema: ArrowSchema { table.schema.select(kept) }

    /// A batch of the merge, completed with values of `keptSchema`.
    func whole(_ rows: ArrowRecordBatch, kept values: ArrowRecordBatch) throws -> ArrowRecordBatch {
        var columns = [ArrowArray](repeating: rows.columns[0], count: table.schema.fields.count)
        for (position, column) in zip(given + kept, rows.columns + values.columns) {
            columns[position] = column
        }
        return try ArrowRecordBatch(schema: table.schema, columns: columns)
    }

    /// How the merged rows differ from the received ones.
    func isVerbatim(_ merged: ArrowRecordBatch, of received: ArrowRecordBatch) -> Effect {
        effect([merged], of: [received])
    }

    private func effect(_ merged: [ArrowRecordBatch], of received: [ArrowRecordBatch]) -> Effect {
        guard table.failure == nil, table.versionPosition == nil else { return .unknown }
        let isVerbatim =
            given.count == table.schema.fields.count && merged.count == received.count
            && zip(merged, received).allSatisfy { new, old in
                initial.allSatisfy { new.columns[$0] == old.columns[$0] }
            }
        guard !isVerbatim, !merged.isEmpty else { return .verbatim }
        let parts = merged.map { $0.select(kept) }
        guard parts.reduce(0, { $0 + $1.byteCount }) < 2 * KeptValueHistory.defaultByteCountMax,
            let rows = try? ArrowRecordBatch.joining(parts)
        else {
            return .unknown
        }
        var values = KeptValues()
        (values.descriptor.header, values.body) = ArrowIPC.encodeRecordBatch(rows).buffers
        return .kept(values)
    }

    /// The same for the shards of a partitioned table that this node has.
    func isVerbatim(_ merged: ShardedWrite, of received: ShardedWrite, in store: PartitionedTable)
        -> Effect
    {
        let shards = ShardSet(shards: (0..<store.shardCount).filter(store.holds))
            .subtracting(ShardSet(shards: received.missingShards))
        let own = received.pieces.filter { shards[$0.shard] }.map(\.rows)
        let isComplete = received.missingShards.isEmpty && own.count == received.pieces.count
        var values = KeptValues()
        switch effect(merged.pieces.filter { shards[$0.shard] }.map(\.rows), of: own) {
        case .unknown: return .unknown
        case .verbatim: if isComplete { return .verbatim }
        case .kept(let kept): values = kept
        }
        (values.descriptor.shards, values.descriptor.shardCount) = (
            shards, UInt32(store.shardCount)
        )
        return .kept(values)
    }

    /// A batch that didn't go through the shards, divided among them.
    func divide(_ batch: ArrowRecordBatch, by partitioning: Partitioning) throws(StoreError)
        -> ShardedWrite
    {
        ShardedWrite(try partitioning.split(batch, keyColumns: merge.keyColumns), of: [batch])
    }

    /// One piece for each shard if versions matter, because a row can be late for one of an earlier piece.
    func joining(_ pieces: [ShardRows]) throws(StoreError) -> [ShardRows] {
        guard table.versionPosition != nil else { return pieces }
        return try pieces.groups(by: \.shard).map { (shard, own) throws(StoreError) in
            ShardRows(shard: shard, rows: try .joining(own.map(\.rows)))
        }
    }

    /// The write for a partitioned table. The pieces of shards that this node doesn't hold stay incomplete.
    ///
    /// - Parameter isJournaled: whether overwritten rows are stored too, so that the holders of every release must keep them.
    func write(for partial: ShardedWrite, in store: PartitionedTable, isJournaled: Bool)
        throws(StoreError) -> ShardedWrite
    {
        // Nodes with different shards must not refuse by themselves.
        var byteCountMax: Int = table.isDistributed ? .max : Table.batchByteCountMax
        var write: ShardedWrite = partial
        (write.pieces, write.deferredMerge) = ([], merge)
        write.byteCount += partial.rowCount * merge.estimatedByteCount
        for piece in try joining(partial.pieces) {
            guard let shard = store.copies[piece.shard] else {
                write.pieces.append(piece)
                continue
            }
            let parts: [RowMerge.Merged] =
                table.isDistributed && !isJournaled
                ? try merge.rows(forAccepted: piece.rows, in: shard)
                : try merge.rows(for: piece.rows, in: shard, byteCountMax: &byteCountMax)
            for merged in parts {
                var whole: ShardRows = piece
                (whole.rows, whole.countedByteCount) = merged
                write.pieces.append(whole)
            }
        }
        return write
    }

    /// The rows for a capture of a shard. Throws what merging a batch into the shard would.
    func rows(for batch: ArrowRecordBatch, in shard: TableCapture, byteCountMax: inout Int)
        throws(StoreError) -> [ArrowRecordBatch]
    {
        try merge.rows(for: batch, in: shard, byteCountMax: &byteCountMax).map(\.rows)
    }
}

extension ArrowRecordBatch {
    static func joining(_ batches: [ArrowRecordBatch]) throws(StoreError) -> ArrowRecordBatch {
        if batches.count == 1 { return batches[0] }
        do throws(ArrowError) { return try .concatenate(batches) } catch {
            throw StoreError(.gather, "rows can't be combined into one batch", cause: error)
        }
    }
}
