import MarbleArrow
import MarbleStore
import NIOCore

/// The changes of a table's columns that have left its rows where they are. Each gave the table a new write ID: its log index.
struct ColumnEvolution: Sendable {
    /// The write ID before the first change. The table's files are named by it.
    let firstID: UInt64
    var history: ColumnHistory

    /// Every write ID that the table has had since.
    var writeIDs: [UInt64] { [firstID] + history.changes.map(\.index) }
}

extension Table {
    /// The history that the next change of columns continues.
    var columnHistory: ColumnHistory {
        evolution?.history
            ?? ColumnHistory(schema: options.hidden(in: schema), keyColumns: keyPositions)
    }

    /// The columns that the files of a run have.
    func columns(ofRun runID: UInt64) -> (schema: ArrowSchema, keyColumns: [Int]) {
        guard let history = evolution?.history else {
            return (options.hidden(in: schema), keyPositions)
        }
        let version: ColumnVersion = history[history.version(ofRun: runID)]
        return (version.schema, version.keyColumns)
    }

    /// The columns that the table had under a write ID.
    func columns(writtenAs id: UInt64) -> ColumnVersion {
        let history: ColumnHistory = columnHistory
        return history[history.version(at: id)]
    }

    /// A layout of a batch that was written under a write ID, in terms of the current columns.
    ///
    /// - Throws: `dataLoss` if the table never had such columns.
    func layout(_ layout: BatchLayout, writtenAs id: UInt64) throws(DatabaseError) -> BatchLayout {
        guard case .someColumns(let positions, let initial) = layout else { return layout }
        let version: ColumnVersion? = id == writeID ? nil : columns(writtenAs: id)
        let given = Set(positions)
        guard positions.allSatisfy((version?.schema ?? schema).fields.indices.contains),
            (version?.keyColumns ?? keyPositions).allSatisfy({
                given.contains($0) && !initial.contains($0)
            })
        else { throw DatabaseError(.dataLoss, "a command's columns don't match its table") }
        guard let sources = version?.sources else { return layout }
        return .someColumns(
            sources.indices.filter { sources[$0].map(given.contains) ?? false },
            initial: sources.indices.filter { sources[$0].map { initial.contains($0) } ?? false })
    }

    /// A batch with the columns of a former write ID as one with the current columns. It has the effect that it would have had
    /// before the changes: values follow renamed columns, and vanish with dropped ones.
    func mapped(_ batch: ArrowRecordBatch, layout: BatchLayout, writtenAs id: UInt64)
        throws(DatabaseError) -> ArrowRecordBatch
    {
        let version: ColumnVersion = columns(writtenAs: id)
        var byteCountMax: Int = Self.batchByteCountMax
        return try withTableErrors(name) {
            switch layout {
            case .keyColumns: return try batch.with(schema: keySchema)
            case .allColumns:
                return try version.mapped(batch, byteCountMax: &byteCountMax).with(schema: schema)
            case .sortedKeyColumns, .someColumns:
                let positions: [Int] = batch.schema.fields.compactMap {
                    version.schema.index(of: $0.name)
                }
                return try version.mapped(batch, having: positions, byteCountMax: &byteCountMax)
            }
        }
    }

    /// Refuses a batch that the columns which were added since its write ID would make too large. It goes by the command's row
    /// count, so that nodes with different shards agree.
    func checkGrowth(of command: WriteCommand) throws(DatabaseError) {
        guard command.tableID != writeID, command.layout == .allColumns,
            command.rowCount * columns(writtenAs: command.tableID).addedByteCount
                > Self.batchByteCountMax
        else { return }
        throw .tableAltered(
            "table \"\(name)\" got columns that make the batch too large while the stream was open; write it again in smaller batches"
        )
    }

    /// The table's definition under a write ID, without rows.
    func makeOutline(writtenAs id: UInt64) throws(DatabaseError) -> Table {
        let columns: ArrowSchema = schema(writtenAs: id)
        let keys: [Int] = id == writeID ? keyPositions : self.columns(writtenAs: id).keyColumns
        var configuration = StoreConfiguration()
        configuration.heldShards = []
        return Table(
            id: self.id,
            definition: try TableDefinition(
                name: name,
                schemaMessage: id == writeID
                    ? schemaMessage : .init(bytes: ArrowIPC.encodeSchema(columns)),
                primaryKey: keys.map { columns.fields[$0].name }, partitioning: partitioning,
                options: id == writeID ? options : TableOptions()),
            store: configuration, writeID: id)
    }
}
