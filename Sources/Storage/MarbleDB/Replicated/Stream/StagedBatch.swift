import MarbleArrow
import MarbleRaft
import MarbleStore

/// A batch that is too large for one command, as far as its parts have come. Its table has the rows already,
/// but shows none before the last part.
///
/// It is part of the state. A leader writes one such batch at a time; the first part of another one takes its
/// place, and so does a later term's first command, as no leader goes on with its predecessor's batch.
struct StagedBatch: Sendable {
    let streamID: UInt64
    let term: RaftTerm
    let table: Table
    /// What its commands name the table by.
    let writeID: UInt64
    let operation: CommandOperation
    let layout: BatchLayout
    /// In the order of their numbers.
    private(set) var parts: [ArrowRecordBatch] = []

    /// Whether a command carries what comes next.
    func isContinued(by command: WriteCommand, _ part: BatchPart) -> Bool {
        command.streamID == streamID && part.number == parts.count && command.tableID == writeID
            && command.operation == operation && command.layout == layout
    }

    /// Adds the next part, which has been checked.
    mutating func append(_ batch: ArrowRecordBatch) {
        // A merge is resolved against the rows that exist when its last part is applied.
        if operation != .merge { table.store.stage(batch, for: table.change(operation, layout)) }
        parts.append(batch)
    }

    /// The same for the table after its columns have changed.
    func moved(to altered: Table) throws(DatabaseError) -> StagedBatch {
        var moved = StagedBatch(
            streamID: streamID, term: term, table: altered, writeID: writeID, operation: operation,
            layout: layout)
        for part in parts {
            moved.append(try altered.mapped(part, layout: layout, writtenAs: table.writeID))
        }
        return moved
    }

    func discard() {
        table.store.discardStaged()
    }
}
