import MarbleArrow
import MarbleRaft
import MarbleStore

/// What a batch does to the rows of a table. Replicas apply it to the table; verdicts and open transactions apply it to a capture.
///
/// A merge is an upsert of the rows that `MergeResolver` has completed. `UniqueChecker` decides whether writes leave duplicates.
struct RowWrite: Sendable {
    var rows: ArrowRecordBatch
    let change: StagedChange
    /// Where the key's columns are in `rows`, in the key's order.
    let keyColumns: [Int]

    init(
        _ operation: CommandOperation, _ rows: ArrowRecordBatch, layout: BatchLayout = .allColumns,
        to table: Table
    ) {
        self.rows = rows
        change = table.change(operation, layout)
        keyColumns = table.keyPositions(in: layout)
    }

    /// Decodes the rows of a command.
    init(_ command: WriteCommand, to table: Table) throws(DatabaseError) {
        self.init(command.operation, try table.batch(command), layout: command.layout, to: table)
    }

    var keys: ArrowRecordBatch { rows.select(keyColumns) }

    var isDelete: Bool { if case .delete = change { true } else { false } }

    /// Returns how many rows were written, or how many a delete has found on this node.
    ///
    /// - Parameter byteCount: see `WriteCommand.countedByteCount`.
    func apply(to table: Table, version: RaftIndex, byteCount: Int?) throws(StoreError) -> Int {
        switch change {
        case .delete: return try table.store.delete(rows, keyColumns: keyColumns, version: version)
        case .insert: try table.store.insert(rows, version: version)
        case .upsert:
            if let store = table.partitioned {
                _ = try store.write(rows, as: .upsert, version: version)
            } else if let byteCount {
                table.ordinary?.upsert(
                    JoinedRows(shard: 0, rows: rows, byteCount: byteCount, version: version))
            } else {
                table.store.upsert(rows, version: version)
            }
        }
        return rows.rowCount
    }

    /// The same for a capture, which nobody else sees. A delete requires a key.
    @discardableResult
    func apply(to capture: inout TableCapture) throws(StoreError) -> Int {
        switch change {
        case .delete: return try capture.delete(rows, keyColumns: keyColumns)
        case .insert: try capture.insert(rows, keyColumns: keyColumns)
        case .upsert: try capture.upsert(rows, keyColumns: keyColumns)
        }
        return rows.rowCount
    }

    /// The order in which the writes of one entry take effect. Inserts come first, because they are checked against the tables as
    /// they were.
    static func ordered<Write>(_ writes: [Write], by operation: (Write) -> CommandOperation)
        -> [Write]
    {
        writes.filter { operation($0) == .insert } + writes.filter { operation($0) != .insert }
    }
}

extension Table {
    /// Whether a write's operation and layout are possible for the table.
    func accepts(_ operation: CommandOperation, _ layout: BatchLayout) -> Bool {
        let isPartial: Bool = if case .someColumns = layout { true } else { false }
        switch operation {
        case .delete: return isKeyed ? !isPartial : layout == .allColumns
        case .merge: return isKeyed && isPartial
        default: return layout == .allColumns
        }
    }

    /// What the store does with the rows of a write.
    func change(_ operation: CommandOperation, _ layout: BatchLayout) -> StagedChange {
        switch operation {
        case .delete: .delete(keyColumns: keyPositions(in: layout))
        case .insert: .insert
        default: .upsert
        }
    }
}
