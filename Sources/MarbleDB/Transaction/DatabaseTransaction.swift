package import MarbleArrow
import MarbleArrowNIO
import MarbleJSON
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore

/// What becomes of the rows of a write.
package enum RowOperation: String, Sendable {
    case upsert, insert, delete
}

/// Rows for a table, as a part of a transaction.
package struct TableWrite: Sendable {
    package var table: String
    package var operation: RowOperation
    package var rows: ArrowRecordBatch

    package init(table: String, operation: RowOperation, rows: ArrowRecordBatch) {
        self.table = table
        self.operation = operation
        self.rows = rows
    }
}

/// Writes that nobody else sees until they take effect together. Whoever makes them reads the tables as they were when the
/// transaction began, with its own changes.
package struct DatabaseTransaction: Sendable {
    /// What it changes at most, so that it is one entry of the log.
    package static let byteCountMax = 16 << 20

    private struct Changes {
        /// Whether the rows of the snapshot are all removed.
        var isEmptied = false
        /// The chunks that the table's capture has got.
        var chunks: [(place: Int, operation: RowOperation)] = []
        /// With the columns of the key, in the key's order.
        var deletedKeys: [ArrowRecordBatch] = []
    }

    private let database: Database
    /// The tables as they were when the transaction began.
    private let snapshot: DatabaseState
    /// The tables as the transaction sees them.
    package private(set) var state: DatabaseState
    /// What may not change before the commit. Writes add their keys, so that the first committer wins; the caller adds the reads
    /// that its isolation level validates.
    package var reads: ReadSet
    private var changes: [String: Changes] = [:]
    /// The size of the rows that it has changed.
    package private(set) var byteCount = 0

    /// Begins with the tables as they are now.
    ///
    /// - Parameter tables: the only tables that it uses, as SQL names them; nil for all.
    package init(_ database: Database, tables: [String]? = nil) throws(DatabaseError) {
        self.database = database
        let captured = try database.state(of: tables)
        snapshot = tables == nil ? captured : captured.byOwnNames
        state = snapshot
        reads = ReadSet(index: snapshot.index)
    }

    /// Whether there is nothing to write.
    package var isEmpty: Bool { changes.isEmpty }

    /// Makes a change that only the transaction sees. If it throws, it has changed nothing.
    ///
    /// - Returns: how many rows were written, or, by a delete, how many there were.
    /// - Throws: a conflict if this node has already applied another write of one of the rows.
    package mutating func write(_ write: TableWrite) throws(DatabaseError) -> Int {
        guard let captured = state.tables[write.table] else {
            throw Catalog.noTable(JSONValue.quoted(write.table))
        }
        let (table, outline) = (captured.table, try state.outline(of: write.table))
        var capture = captured.capture
        guard write.rows.rowCount > 0 else { return 0 }
        let (batch, layout) = try Self.convert(write, for: table, database.configuration)
        let changedByteCount = byteCount + batch.byteCount
        guard changedByteCount <= Self.byteCountMax else {
            throw DatabaseError(
                .resourceExhausted,
                """
                the transaction would change \(changedByteCount) bytes of rows, the limit \
                is \(Self.byteCountMax); commit earlier, or write without a transaction
                """
            )
        }
        var changes = changes[table.name] ?? Changes()
        // An insert stays one, so that a concurrent insert of its key is reported as a duplicate. After a delete, the table may
        // still have the key until the commit.
        let staysInsert = write.operation == .insert && changes.deletedKeys.isEmpty
        let keys = batch.select(table.keyPositions(in: layout))
        var written = ReadSet(index: snapshot.index)
        written.add(definitionOf: outline)
        if table.isKeyed, !staysInsert { written.add(keys: keys, of: outline) }
        try database.checkApplied(against: written)
        var rowCount = batch.rowCount
        do throws(StoreError) {
            switch write.operation {
            case .upsert: try capture.upsert(batch, keyColumns: table.keyPositions)
            case .insert: try capture.insert(batch, keyColumns: table.keyPositions)
            case .delete:
                rowCount = try capture.delete(keys, keyColumns: Array(keys.columns.indices))
                changes.deletedKeys.append(keys)
            }
        } catch {
            throw DatabaseError(error, table: table.name)
        }
        if write.operation != .delete {
            changes.chunks.append((capture.chunkCount - 1, staysInsert ? .insert : .upsert))
        }
        reads.formUnion(written)
        byteCount = changedByteCount
        self.changes[table.name] = changes
        state.tables[write.table] = (table, capture)
        return rowCount
    }

    /// Removes all rows of a table without a primary key, and returns how many there were. Any concurrent write to the table
    /// is then a conflict, because the commit would remove its rows too.
    package mutating func empty(_ name: String) throws(DatabaseError) -> Int {
        try database.features.require(.tableReplacement, for: "emptying a table in a transaction")
        let outline = try state.outline(of: name)
        precondition(outline.primaryKey.isEmpty, "rows with a key are deleted by key")
        var written = ReadSet(index: snapshot.index)
        written.add(scanOf: outline, condition: nil)
        try database.checkApplied(against: written)
        reads.formUnion(written)
        changes[outline.name] = Changes(isEmptied: true)
        state.tables[outline.name]?.capture = .empty
        return outline.rowCount
    }

    /// What the leader has to validate and apply.
    package func commit() throws(DatabaseError) -> Commit {
        var commit = Commit(reads: try completedReads(), writes: try writes())
        commit.emptiedTables = changes.filter(\.value.isEmptied).keys.sorted()
        return commit
    }

    /// `reads`, in the form that the leader validates.
    package func completedReads() throws(DatabaseError) -> ReadSet {
        try reads.completed(from: snapshot)
    }

    /// The rows as the table has them.
    private static func convert(
        _ write: TableWrite, for table: Table, _ configuration: DatabaseConfiguration
    ) throws(DatabaseError) -> (ArrowRecordBatch, BatchLayout) {
        let writer = try TableWriter(
            table: table, schema: write.rows.schema, configuration: configuration,
            tableIDs: { _ in [] })
        guard let payload = try writer.encode(write),
            case .write(let command) = try CommandDecoder.decode(payload)
        else { throw DatabaseError(.internalError, "a batch could not be encoded as a write") }
        return (try table.batch(command), command.layout)
    }

    /// What all changes together come to.
    private func writes() throws(DatabaseError) -> [TableWrite] {
        var writes: [TableWrite] = []
        for (name, changes) in changes.sorted(by: { $0.key < $1.key }) {
            guard let (table, capture) = state.tables[name] else { continue }
            do throws(StoreError) {
                let keyColumns = Array(table.keyPositions.indices)
                for keys in changes.deletedKeys {
                    // A row may have been written again.
                    if let rows = try capture.missing(of: keys, keyColumns: keyColumns) {
                        writes.append(TableWrite(table: name, operation: .delete, rows: rows))
                    }
                }
                var rows: [RowOperation: [ArrowRecordBatch]] = [:]
                for (place, operation) in changes.chunks {
                    guard let batch = try capture.rows(ofChunk: place) else { continue }
                    rows[operation, default: []].append(batch)
                }
                for operation in [RowOperation.insert, .upsert] {
                    guard let batches = rows[operation] else { continue }
                    writes.append(
                        TableWrite(
                            table: name, operation: operation, rows: try Self.joined(batches)))
                }
            } catch {
                throw DatabaseError(error, table: name)
            }
        }
        return writes
    }

    private static func joined(_ batches: [ArrowRecordBatch]) throws(StoreError) -> ArrowRecordBatch
    {
        if batches.count == 1 { return batches[0] }
        do throws(ArrowError) { return try .concatenate(batches) } catch {
            throw StoreError(.gather, "rows can't be combined into one batch", cause: error)
        }
    }
}

extension TableWriter {
    /// A write's rows as a command.
    func encode(_ write: TableWrite) throws(DatabaseError) -> ByteBuffer? {
        let (header, body) = ArrowIPC.encodeRecordBatch(write.rows).buffers
        return try encode(dataHeader: header, dataBody: body, appMetadata: write.options)
    }

    /// A write's rows as the commands of a large batch.
    func parts(_ write: TableWrite, streamID: UInt64) throws(DatabaseError) -> BatchParts? {
        let (header, body) = ArrowIPC.encodeRecordBatch(write.rows).buffers
        return try parts(
            dataHeader: header, dataBody: body, appMetadata: write.options, streamID: streamID)
    }
}

extension TableWrite {
    fileprivate var options: ByteBuffer {
        JSONWriter.object { $0.member("operation", operation.rawValue) }
    }
}
