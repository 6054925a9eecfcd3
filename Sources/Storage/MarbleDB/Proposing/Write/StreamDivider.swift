import MarbleArrow
import MarbleJSON
package import MarbleReplication
import NIOCore

/// Divides consecutive batches of a stream to a partitioned table among the shards.
///
/// With the option `marble.group_commit`, consecutive plain upserts become one write. They then share their pieces and their log
/// index, so that small batches don't each cost every node an entry.
package struct StreamDivider: Sendable {
    /// One or more batches that are committed together.
    package struct Group: Sendable {
        package var write: LinkedWriteQueue.Write
        /// Of each batch; empty for a batch by itself.
        package var rowCounts: [Int] = []
        /// They let the leader order the write beside verdicts on other keys.
        package var keyHashes: [UInt64]?
    }

    static let optionKey = "marble.group_commit"
    private static let groupByteCountMax = 1 << 20

    private let writer: TableWriter
    private let streamID: UInt64
    private let seed: UInt64
    /// Nil if no keys are hashed.
    private let hashedTable: Table?
    private var pending: [TableWriter.Checked] = []
    private var pendingByteCount = 0
    /// The key hashes of the pending batches that keep identities.
    private var pendingKeys: Set<UInt64> = []

    /// In the order of the stream.
    package private(set) var groups: [Group] = []
    /// Whether the last batch could be grouped with others.
    package private(set) var isGrouping = false
    /// The error of the batch after the last group.
    package private(set) var failure: DatabaseError?

    /// - Parameter seed: selects the shard of a table without a key; the same for all batches of a stream.
    package init(
        _ batches: [TableWriter.Checked], by writer: TableWriter, streamID: UInt64, seed: UInt64,
        hashesKeys: Bool = false
    ) {
        hashedTable = hashesKeys ? writer.current : nil
        self.writer = writer
        self.streamID = streamID
        self.seed = seed
        do throws(DatabaseError) {
            for batch in batches { try add(batch) }
            try finish()
        } catch {
            failure = error
        }
    }

    /// The option's value: the stream's, else the table's.
    static func groupsBatches(stream: ArrowSchema, table: Table) throws(DatabaseError) -> Bool {
        switch stream.metadata[optionKey] ?? table.schema.metadata[optionKey] {
        // A group is accepted or refused as a whole, but each batch must satisfy a UNIQUE constraint by itself.
        case "true": return table.indexes.unique.isEmpty
        case "false", nil: return false
        case let other?:
            throw DatabaseError(
                .invalidArgument,
                "table \"\(table.name)\": \(optionKey) must be true or false, not \(JSONValue.quoted(String(other.prefix(64))))"
            )
        }
    }

    @inline(__always) private mutating func add(_ checked: TableWriter.Checked)
        throws(DatabaseError)
    {
        let options = checked.options
        isGrouping =
            writer.groupsBatches && (options.operation == .upsert || checked.keepsIdentities)
            && options.session == nil
            && options.condition == nil
        let byteCount = checked.message.body.readableBytes
        if !isGrouping || pendingByteCount + byteCount > Self.groupByteCountMax { try finish() }
        guard isGrouping else {
            return groups.append(try group(of: checked))
        }
        if checked.keepsIdentities, byteCount <= Self.groupByteCountMax {
            // A merge keeps only stored identities, so a new key that it repeats would be published with two.
            let keys = writer.keyHashes(of: checked)
            if !pendingKeys.isDisjoint(with: keys) { try finish() }
            pendingKeys.formUnion(keys)
        }
        pending.append(checked)
        pendingByteCount += byteCount
    }

    /// Divides the batches that wait for others.
    private mutating func finish() throws(DatabaseError) {
        guard !pending.isEmpty else { return }
        let batches = pending
        (pending, pendingByteCount, pendingKeys) = ([], 0, [])
        // Batches that can't be divided together go one by one, so that an error names the right one.
        if batches.count > 1, let rows = try? ArrowRecordBatch.concatenate(batches.map(\.batch)),
            var group = try? group(of: batches[0], replacingRowsWith: rows)
        {
            group.rowCounts = batches.map(\.batch.rowCount)
            return groups.append(group)
        }
        for batch in batches { groups.append(try group(of: batch)) }
    }

    @inline(__always) private func group(
        of checked: TableWriter.Checked, replacingRowsWith rows: ArrowRecordBatch? = nil
    ) throws(DatabaseError) -> Group {
        var group: Group = Group(
            write: try writer.pieces(
                of: checked, replacingRowsWith: rows, streamID: streamID, seed: seed))
        let operation: CommandOperation = checked.options.operation
        if let table = hashedTable, table.isKeyed, table.writeID == writer.writeID,
            operation == .insert || operation == .delete || !table.indexes.unique.isEmpty
                || table.hashDemand.covers(rowCount: (rows ?? checked.batch).rowCount)
        {
            group.keyHashes = table.keyHashes(
                of: rows ?? checked.batch, operation, layout: checked.layout)
        }
        return group
    }
}
