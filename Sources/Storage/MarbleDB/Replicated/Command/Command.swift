import MarbleArrow
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore

/// An entry of the log as the database understands it.
enum Command {
    case write(WriteCommand)
    case createTable(CreateTableCommand)
    case dropTable(name: String)
    case alterTable(AlterTableCommand)
    case pin(PinCommand)
    case unpin(RaftIndex)
    case expireChanges(ExpireChangesCommand)
    case holdChanges(HoldCommand)
    /// By the ID that writes name it by.
    case compactTable(UInt64)
    case compactUnkeyedTable(UInt64)
    case sealTable(UInt64)
    /// Raises the highest event time of a table.
    case advanceWatermark(tableID: UInt64, CommitTime)
    /// By the same ID.
    case truncateTable(UInt64)
    case transaction(TransactionCommand)
    /// Seals the staging tables of a commit, and lets each replica begin the slow part of applying it.
    case prepareCommit([StagedRowsReference])
    case redefineTable(RedefineTableCommand)
    /// Like `redefineTable`, without rewriting the rows.
    case changeColumns(RedefineTableCommand)
    /// Its schema has the columns that a stream needs. Any ID of the table will do.
    case addColumns(AlterTableCommand)
    case publishTable(PublishTableCommand)
    case setLayout(ShardLayout)
    case setMemtableScale(MemtableScale)
    /// Makes a node's copies of some shards the only ones.
    case adoptShards(ShardSet, nodeID: RaftNodeID)
    case partitionTable(PartitionTableCommand)
    case setOptions(tableID: UInt64, OptionChange)
    /// Announces a `setOptions` that adds a `UNIQUE` constraint. It changes nothing.
    case prepareUnique(tableID: UInt64, OptionChange)
    case expireRows(tableID: UInt64, CommitTime)
    case rewriteRuns(tableID: UInt64, [RunAddress])
    case changeObject(ObjectChange, PositionLimits, isFollowed: Bool)

    /// Whether materialized views follow it, instead of preventing it.
    var isFollowed: Bool {
        switch self {
        case .redefineTable(let command), .changeColumns(let command): command.isFollowed
        case .publishTable(let command): command.isFollowed
        case .changeObject(_, _, let isFollowed): isFollowed
        default: false
        }
    }

    /// The writes that it consists of.
    var writes: [WriteCommand] {
        if case .write(let command) = self { [command] } else { transaction?.writes ?? [] }
    }

    var transaction: TransactionCommand? {
        if case .transaction(let command) = self { command } else { nil }
    }

    var operation: CommandOperation { head.operation }

    /// Its kind, and what its traits refer to: the write ID of its table, and the name that it gives or removes.
    var head: (operation: CommandOperation, tableID: UInt64?, name: String?) {
        switch self {
        case .write(let command): (command.operation, command.tableID, nil)
        case .createTable(let command): (.createTable, nil, command.name)
        case .dropTable(let name): (.dropTable, nil, name)
        case .alterTable(let command): (.alterTable, command.tableID, nil)
        case .addColumns(let command): (.addColumns, command.tableID, nil)
        case .partitionTable(let command): (.partitionTable, command.tableID, nil)
        case .redefineTable(let command): (.redefineTable, command.tableID, command.name)
        case .changeColumns(let command): (.changeColumns, command.tableID, command.name)
        case .publishTable(let command): (.publishTable, command.tableID, command.name)
        case .compactTable(let id): (.compactTable, id, nil)
        case .compactUnkeyedTable(let id): (.compactUnkeyedTable, id, nil)
        case .sealTable(let id): (.sealTable, id, nil)
        case .advanceWatermark(let id, _): (.advanceWatermark, id, nil)
        case .truncateTable(let id): (.truncateTable, id, nil)
        case .setOptions(let id, _): (.setOptions, id, nil)
        case .expireRows(let id, _): (.expireRows, id, nil)
        case .rewriteRuns(let id, _): (.rewriteRuns, id, nil)
        case .prepareUnique(let id, _): (.prepareUnique, id, nil)
        case .pin: (.pin, nil, nil)
        case .unpin: (.unpin, nil, nil)
        case .expireChanges: (.expireChanges, nil, nil)
        case .holdChanges: (.holdChanges, nil, nil)
        case .transaction: (.transaction, nil, nil)
        case .prepareCommit: (.prepareCommit, nil, nil)
        case .setLayout: (.setLayout, nil, nil)
        case .setMemtableScale: (.setMemtableScale, nil, nil)
        case .adoptShards: (.adoptShards, nil, nil)
        case .changeObject(let change, _, _): (change.operation, nil, change.subject.name)
        }
    }
}

/// Rows to be written to, or deleted from, a table.
struct WriteCommand {
    /// `upsert`, `insert`, `delete` or `merge`.
    var operation: CommandOperation
    var layout: BatchLayout
    /// Says the table, and which columns it had: see `Table.writeID`.
    var tableID: UInt64
    /// nil if the write isn't part of a session.
    var session: String?
    var sequence: UInt64
    /// Whether it is tried again if its sequence was refused.
    var retriesRefused: Bool
    /// The client's stream that the batch came in; nil where it isn't known.
    var streamID: UInt64?
    /// nil for a whole batch.
    var part: BatchPart?
    /// nil if it takes effect whatever else was written.
    var condition: WriteCondition?
    var rowCount: Int
    /// The client's bytes as they came.
    var header: ArrowBuffer
    var body: ArrowBuffer
    /// The commands that have the rows instead of `header` and `body`, if the batch went through shards.
    var pieces: [ByteBuffer]?
    /// Set when it is applied, if its entry has one.
    var verdict: Verdict?
    /// Set when a merge has become an upsert: the size of its rows, as all replicas measure it.
    var countedByteCount: Int?
    /// Set when it is applied as part of a transaction, whose writes are checked for duplicates together.
    var isKnownUnique: Bool = false
    /// Whether it is the `ParkedWrite` of a commit.
    var isParked: Bool = false
    /// Whether its rows are written whatever their versions are, as those of a transaction.
    var isExact: Bool = false

    /// Copies the rows if they are a minor part of their payload's allocation, which they would otherwise retain.
    ///
    /// Memtables and the change history count only the rows, and keep those of a rarely written table for a long time.
    mutating func detach(from payload: borrowing ByteBuffer) {
        guard payload.storageCapacity > 2 * (header.count + body.count) + 1024 else { return }
        body = body.withUnsafeBytes { ArrowBuffer(copying: $0) }
    }

    /// The same for a write outside a transaction, which shares its allocation with the entries that were received or read with
    /// it. Bulk writes aren't copied, because their neighbors usually belong to the same stream.
    mutating func detachIfSmall(from payload: borrowing ByteBuffer) {
        if body.count <= 16 << 10 { detach(from: payload) }
    }

    /// Whether a `MergeResolver` determines the rows that it writes.
    func needsResolver(in table: Table) -> Bool {
        operation == .merge
            || operation == .upsert && !isExact && table.options.versionColumn != nil
    }

    /// Whether it is a merge with all columns that its writer knew, such as an upsert that keeps identities.
    func mergesWholeRows(into table: Table) -> Bool {
        guard case .someColumns(let given, _) = layout else { return false }
        let known =
            tableID == table.writeID ? table.schema : table.columns(writtenAs: tableID).schema
        return given.count == known.fields.count
    }

    /// Whether its outcome depends on the rows that its table has.
    func needsVerdict(in table: Table) -> Bool {
        guard table.isKeyed, part?.role != .goesOn, !isParked else { return false }
        return !table.indexes.unique.isEmpty
            || operation != .upsert
                && (operation != .merge || MergeResolver.needsVerdict(self, in: table))
    }
}

/// Divides the rows of an ordinary table among the shards.
struct PartitionTableCommand {
    /// The table's write ID.
    var tableID: UInt64
    var partitioning: Partitioning
    /// The table's schema with the option `marble.partition_by`, as a bare Arrow message.
    var schemaMessage: ByteBuffer
}

/// Writes that take effect together, or not at all.
struct TransactionCommand {
    /// A table that is emptied before the writes are applied.
    struct Truncation {
        /// The ID by which the transaction's writes name the table.
        var tableID: UInt64
        /// The ID of the empty table: the index of an earlier entry that created no table, or nil for this entry's.
        var newID: UInt64?
    }

    var truncations: [Truncation] = []
    /// Whole batches of no session and no condition of their own.
    var writes: [WriteCommand]
    /// Nil if they take effect whatever else was written.
    var condition: WriteCondition?
    /// Nil for the command `transaction`, which can empty only tables without a primary key.
    var header: CommitHeader?
    var positionLimits: PositionLimits = .shared

    var staged: [StagedRowsReference] { header?.staged ?? [] }

    func empties(_ table: Table) -> Bool {
        truncations.contains { table.writeIDs.contains($0.tableID) }
    }
}

/// Gives a staging table its final name.
struct PublishTableCommand {
    /// The staging table's write ID.
    var tableID: UInt64
    var name: String
    /// Whether a table with that name is dropped in the same step.
    var isReplacing: Bool
    var isFollowed: Bool = false
}

/// Another name, or other columns, for a table and the rows that it has.
struct RedefineTableCommand {
    /// The ID that writes name the table by.
    var tableID: UInt64
    var name: String
    var primaryKey: [String]
    /// All columns that it gets, as a bare Arrow message.
    var schemaMessage: ByteBuffer
    /// For each of these, the position of the one among its columns of now that it is made of; nil for a new one.
    var sources: [Int?]
    /// What the rows that are there get in the new columns: one row, whose columns have their names. Nil for nulls.
    var defaults: ArrowRecordBatch?
    var isFollowed: Bool = false
}

/// Types for columns of a table that had none so far.
struct AlterTableCommand {
    /// The ID that writes name the table by. If it isn't the newest one, the command changes nothing.
    var tableID: UInt64
    /// All columns, as a bare Arrow message.
    var schemaMessage: ByteBuffer
}

/// A state to be kept for a while.
struct PinCommand {
    /// The index of a state that is kept already, and longer from now on; nil for that of now.
    var index: RaftIndex?
    var duration: Duration
    var purpose = PinPurpose.client
}

/// A table to be created.
struct CreateTableCommand {
    var name: String
    var primaryKey: [String]
    /// A table with the same columns and the same key is as good as a created one.
    var ifNotExists: Bool
    /// A bare Arrow message.
    var schemaMessage: ByteBuffer
    var partitioning: Partitioning?
    /// Whether the options in the schema's metadata take effect.
    var hasOptions = false
    /// Whether those of constraints and indexes do too.
    var hasConstraints = false
    /// Whether `version_column` does too.
    var hasVersions: Bool = false
    /// Whether the options of a watermark take effect too, and `version_column` if the schema has it.
    var hasWatermark: Bool = false
}
