package import MarbleArrow
import MarbleStore

/// A transaction's changes of one table that are too large for a log entry. They stay on the transaction's node until it commits.
package struct DraftChanges: Sendable {
    /// The rows for one staging table. One thread at a time reads them.
    package final class Source: @unchecked Sendable {
        // Sendable: see above.

        /// With the staging table's options.
        package let schema: ArrowSchema
        package let primaryKey: [String]
        /// Returns nil at the end. It blocks.
        package let next: () throws -> ArrowRecordBatch?

        fileprivate init(
            schema: ArrowSchema, primaryKey: [String],
            next: @escaping () throws -> ArrowRecordBatch?
        ) {
            (self.schema, self.primaryKey, self.next) = (schema, primaryKey, next)
        }
    }

    let table: Table
    var rows: TableDraft
    /// Whether there are only inserts.
    var isInsert: Bool
    /// What the batches since the last spill take besides their values.
    var overheadByteCount: Int
    /// For a draft without rows: the staging table that other nodes have filled with the rows of its table.
    package var stagedRows: StagedRowsReference.Part?

    var memoryByteCount: Int { rows.memoryByteCount + overheadByteCount }

    package var name: String { table.name }

    /// Returns the write's row count, and the rows without a key that it must also remove from remote shards.
    ///
    /// - Parameter remoteRows: for an insert or a delete, the rows in remote shards that have one of its keys.
    mutating func apply(_ write: RowWrite, remoteRows: ArrowRecordBatch?) throws(DatabaseError) -> (
        rowCount: Int, remote: ArrowRecordBatch?
    ) {
        if write.change != .insert { isInsert = false }
        overheadByteCount += RecentWrites.overheadByteCount(of: write.rows)
        return try withTableErrors(name) {
            if write.isDelete, !table.isKeyed {
                return (write.rows.rowCount, try rows.remove(write.rows))
            }
            var remote: TableCapture = .empty
            if let remoteRows, remoteRows.rowCount > 0 {
                try remote.upsert(remoteRows, keyColumns: table.keyPositions)
            }
            if write.change == .insert, remote.rowCount > 0 {
                try remote.checkAbsent(write.rows, keyColumns: write.keyColumns)
            }
            return (try rows.apply(write.change, write.rows) + remote.rowCount, nil)
        }
    }

    /// Without the staging tables.
    package func reference(in database: Database) -> StagedRowsReference {
        var reference: StagedRowsReference = StagedRowsReference(
            tableID: table.writeID, isInsert: isInsert)
        if database.drafting.defersJournal(of: name) {
            reference.previousByteCount = rows.removedByteCount
        }
        guard !table.isKeyed, !rows.deletesByValue else { return reference }
        (reference.removed, reference.deletedKeys.byteCount) = (
            rows.removedRanks, rows.removedByteCount
        )
        return reference
    }

    /// The written rows. In key order, they form files that no compaction has to rewrite.
    package func writtenRows(batchByteCountMax: Int) throws -> Source {
        var schema: ArrowSchema = stagingSchema(table.schema)
        // The files are indexed while they are written, and keep their indexes.
        let indexes: [TableIndex] = table.indexes.columns.enumerated().map { number, columns in
            TableIndex(name: "index_\(number)", columns: columns.map { schema.fields[$0].name })
        }
        var metadata: ArrowMetadata = schema.metadata
        metadata[TableOptions.Name.indexes.metadataKey] =
            try TableConstraints(
                checks: [], unique: [], indexes: indexes, schema: schema, table: name
            ).texts[.indexes]
        metadata[TableOptions.Name.compression.metadataKey] = table.options.texts[.compression]
        // The staging table gathers the event times, because no node has all rows of a distributed one.
        for name in TableOptions.Name.watermark where name != .idleAfter {
            metadata[name.metadataKey] = table.options.texts[name]
        }
        schema = ArrowSchema(schema.fields, metadata: metadata)
        var scan: StoreScan = try rows.written.scan(batchByteCountMax: batchByteCountMax)
        return Source(schema: schema, primaryKey: table.primaryKey) { try scan.next() }
    }

    package func deletedKeys(batchByteCountMax: Int) throws -> Source {
        var scan: StoreScan = try rows.deleted.scan(batchByteCountMax: batchByteCountMax)
        let schema = rows.deletesByValue ? table.schema : table.keySchema
        return Source(schema: stagingSchema(schema), primaryKey: table.primaryKey) {
            while let keys = try scan.next() {
                if let left = try rows.stillDeleted(keys) { return left }
            }
            return nil
        }
    }

    /// The rows have passed the table's checks already, so only its partitioning remains.
    private func stagingSchema(_ schema: ArrowSchema) -> ArrowSchema {
        var metadata: ArrowMetadata = schema.metadata
        for name in TableOptions.Name.allCases { metadata[name.metadataKey] = nil }
        metadata[PartitionKey.metadataKey] = table.partitioning.map {
            PartitionKey.text(of: $0, primaryKey: table.primaryKey)
        }
        let plain = ArrowSchema(schema.fields, metadata: metadata)
        return table.partitioning?.rowHash.map { RowHashRecord.requesting($0, in: plain) } ?? plain
    }
}
