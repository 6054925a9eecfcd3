import MarbleArrow
import MarbleRaft
import MarbleStore

extension Database {
    /// About how much one read takes from all shards together, and from one.
    private static let journalByteCountMax: Int = 4 << 20
    private static let shardByteCountMax: Int = 1 << 20

    /// Reads the next rows of those shards of a journal that this node has. It must have applied the range's entries.
    ///
    /// - Returns: nothing for a shard whose rows at the position have expired, or whose journal is gone.
    package func journalRows(
        in range: JournalRange, at positions: [JournalPosition]
    ) throws(DatabaseError) -> [JournalRows] {
        guard let segment = catalog.withLock({ $0.byID[range.segmentID] }),
            segment.isJournalSegment
        else { return [] }
        guard range.columns.first == JournalColumns.index, range.end < .max,
            range.columns.allSatisfy(segment.schema.fields.indices.contains)
        else { throw DatabaseError(.invalidArgument, "a read of a change journal is malformed") }
        let capture: TableCapture = segment.store.capture()
        // Expiry changes the journal before it removes rows, so the capture has all that this leaves.
        let expiredIndex: RaftIndex? = catalog.withLock { catalog in
            catalog.journals.values.first { $0.segments.contains { $0.tableID == segment.id } }?
                .expiredIndex
        }
        guard let expiredIndex else { return [] }
        let shards: [TableCapture?] =
            capture.shards.map { zip($0.captures, $0.held).map { $1 ? $0 : nil } } ?? [capture]
        let byteCountMax: Int = min(Self.journalByteCountMax / shards.count, Self.shardByteCountMax)
        var found: [JournalRows] = []
        for position in positions where position.index > expiredIndex {
            guard shards.indices.contains(position.shard), let rows = shards[position.shard]
            else { continue }
            let read: (batches: [ArrowRecordBatch], isAll: Bool)
            do throws(StoreError) {
                read = try rows.rows(
                    from: position.index, offset: position.offset, schema: segment.schema,
                    columns: range.columns, byteCountMax: byteCountMax)
            } catch {
                throw DatabaseError(error, table: segment.name)
            }
            var part = JournalRows(shard: position.shard, batches: [], isAll: read.isAll)
            for batch in read.batches {
                let count: Int = batch.columns[0].count(below: range.end + 1)
                if count > 0 { part.batches.append(batch.slice(offset: 0, length: count)) }
                if count < batch.rowCount { part.isAll = true }
            }
            found.append(part)
        }
        return found
    }
}
