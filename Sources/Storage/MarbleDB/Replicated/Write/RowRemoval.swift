import MarbleArrow
import NIOCore

/// A delete from a table without a primary key, which names rows by their values (`docs/formats/commands.md`).
///
/// Each shard of a partitioned table applies the delete by itself, and identical rows may be in several shards. The delete
/// must then be *exhaustive*: it names all rows of the table that are identical to one of its own. Only a commit, whose reads
/// the leader validates, can guarantee that.
enum RowRemoval {
    /// For error messages.
    static let name: String = "changing rows of a table without a primary key"
    /// In the `sequence` of an exhaustive delete.
    private static let exhaustive: UInt64 = 1

    /// Whether a delete must be exhaustive if its rows were read from a table with this schema.
    static func isExhaustive(_ schema: ArrowSchema) -> Bool {
        schema.metadata[PartitionKey.metadataKey] != nil
    }

    /// Encodes a delete. The rows are the table's own, so they are neither converted nor checked against constraints.
    static func command(_ rows: ArrowRecordBatch, from table: Table) throws(DatabaseError)
        -> ByteBuffer
    {
        try check(rows, of: table)
        return CommandEncoder.write(
            .delete, rows, to: table, sequence: isExhaustive(rows.schema) ? exhaustive : 0)
    }

    /// Throws unless the rows have the table's columns.
    static func check(_ rows: ArrowRecordBatch, of table: Table) throws(DatabaseError) {
        guard !table.fits(rows: rows) else { return }
        throw DatabaseError(
            .failedPrecondition,
            "the rows to delete don't have the columns of table \"\(table.name)\"; read them again",
            reason: .schemaMismatch)
    }

    /// Refuses a delete whose rows were read before the table was partitioned.
    static func check(_ command: WriteCommand, from table: Table) throws(DatabaseError) {
        guard table.partitioned != nil, !table.hasRowHash, command.sequence != exhaustive else {
            return
        }
        throw .conflict(
            "\"\(table.name)\" was partitioned after the rows to delete were read. Retry the transaction"
        )
    }
}

extension Table {
    /// Whether an operation is a `RowRemoval`.
    func isRemoval(_ operation: CommandOperation) -> Bool { operation == .delete && !isKeyed }

    /// Whether a batch has the table's columns.
    func fits(rows batch: ArrowRecordBatch) -> Bool {
        batch.columns.elementsEqual(schema.fields) { $0.type.hasSameBytes(as: $1.type) }
    }
}
