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
    /// The write ID of the table whose checks the rows have passed.
    var testedTableID: UInt64?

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
        /// With the columns of the key, in the key's order. Without a primary key, whole rows of the snapshot.
        var deletedKeys: [ArrowRecordBatch] = []
    }

    /// A write in the form that the table stores, with the remote rows that decide its outcome.
    package struct PreparedWrite: Sendable {
        fileprivate var table: String
        fileprivate var operation: RowOperation
        fileprivate var rows: ArrowRecordBatch
        fileprivate var keys: ArrowRecordBatch
        /// For an insert or a delete: the rows in remote shards that have one of the keys.
        fileprivate var remoteRows: ArrowRecordBatch?
        /// Rows in remote shards that may have one of its `UNIQUE` values.
        fileprivate var remoteCandidates: TableCapture?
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
    /// The remote shards as the transaction sees them.
    private var remote: MaskedShards? { didSet { state.remote = remote } }
    /// The size of the rows that it has changed.
    package private(set) var byteCount = 0
    /// The limit of that size.
    package var byteCountMax: Int = Self.byteCountMax

    /// Begins with a snapshot.
    ///
    /// - Parameter snapshot: the only tables that the transaction uses, by their own names.
    package init(_ database: Database, snapshot: DatabaseState) {
        self.database = database
        self.snapshot = snapshot
        state = snapshot
        reads = ReadSet(index: snapshot.index)
        remote = snapshot.remote.map(MaskedShards.init)
    }

    /// Begins with all tables as they are now, in a database that isn't distributed.
    package init(_ database: Database) throws(DatabaseError) {
        self.init(database, snapshot: try database.state(of: nil))
    }

    /// Whether there is nothing to write.
    package var isEmpty: Bool { changes.isEmpty }

    /// Converts a write of at least one row, and looks up its keys in the remote shards if its outcome depends on them. The result
    /// is valid until the transaction's next write.
    package func prepare(_ write: TableWrite) async throws -> PreparedWrite {
        var prepared = try converted(write)
        let table = try captured(write.table).table
        if write.operation != .upsert, table.isKeyed, let remote = state.remote(of: table) {
            prepared.remoteRows = try await remote.rows(withKeys: prepared.keys, of: table.name)
        }
        if write.operation != .delete, !table.indexes.unique.isEmpty,
            let remote = state.remote(of: table)
        {
            prepared.remoteCandidates = try await RemoteDuplicates.candidates(
                for: prepared.rows, of: table, in: remote)
        }
        return prepared
    }

    /// Prepares and makes a change, in a transaction without remote shards.
    package mutating func write(_ write: TableWrite) throws(DatabaseError) -> Int {
        precondition(remote == nil, "a write to remote shards must be prepared")
        _ = try captured(write.table)
        return write.rows.rowCount == 0 ? 0 : try apply(converted(write))
    }

    /// Makes a change that only the transaction sees. If it throws, it has changed nothing.
    ///
    /// - Returns: how many rows were written, or, by a delete, how many there were.
    /// - Throws: a conflict if this node has already applied another write of one of the rows.
    package mutating func apply(_ write: PreparedWrite) throws(DatabaseError) -> Int {
        let captured = try captured(write.table)
        let (table, outline) = (captured.table, try state.outline(of: write.table))
        var capture = captured.capture
        let (batch, keys) = (write.rows, write.keys)
        let changedByteCount = byteCount + batch.byteCount
        guard changedByteCount <= byteCountMax else {
            throw DatabaseError(
                .resourceExhausted,
                """
                the transaction would change \(changedByteCount) bytes of rows, the limit \
                is \(byteCountMax); commit earlier, or write without a transaction
                """
            )
        }
        var changes = changes[table.name] ?? Changes()
        // An insert stays one, so that a concurrent insert of its key is reported as a duplicate. After a delete, the table may
        // still have the key until the commit.
        let staysInsert = write.operation == .insert && changes.deletedKeys.isEmpty
        var written = ReadSet(index: snapshot.index)
        written.add(definitionOf: outline)
        if table.isKeyed, !staysInsert { written.add(keys: keys, of: outline) }
        if !table.isKeyed, write.operation == .delete { written.add(keys: batch, of: outline) }
        try database.checkApplied(against: written)
        if write.operation != .delete, let checker = UniqueChecker(table, storage: database.storage)
        {
            for case let rows? in [capture, write.remoteCandidates] {
                try checker.check([(batch, .upsert)], in: rows)
            }
        }
        var rowCount = batch.rowCount
        var remoteRows: ArrowRecordBatch?
        do throws(StoreError) {
            switch write.operation {
            case .upsert: try capture.upsert(batch, keyColumns: table.keyPositions)
            case .insert:
                // With these rows, the insert fails just as it does for a local duplicate.
                if let rows = write.remoteRows, rows.rowCount > 0 {
                    try capture.upsert(rows, keyColumns: table.keyPositions)
                }
                try capture.insert(batch, keyColumns: table.keyPositions)
            case .delete where !table.isKeyed:
                let own: [Int] = changes.chunks.map(\.place)
                var rows = RowMultiset(batch)
                try capture.remove(&rows, at: own)
                let stored: ArrowRecordBatch = try rows.remainder()
                try capture.remove(&rows, at: 0..<(own.first ?? capture.chunkCount))
                if stored.rowCount > 0 { changes.deletedKeys.append(stored) }
                remoteRows = try rows.remainder()
            case .delete:
                rowCount = try capture.delete(keys, keyColumns: Array(keys.columns.indices))
                if let rows = write.remoteRows, rows.rowCount > 0 {
                    // A repeated key finds its row twice.
                    var distinct = TableCapture.empty
                    try distinct.upsert(rows, keyColumns: table.keyPositions)
                    rowCount += distinct.rowCount
                }
                changes.deletedKeys.append(keys)
            }
        } catch {
            throw DatabaseError(error, table: table.name)
        }
        if table.isKeyed, var masked = remote {
            try masked.hide(keys, of: table)
            remote = masked
        }
        if let remoteRows { remote?.hide(rows: remoteRows, of: table) }
        if write.operation != .delete {
            changes.chunks.append((capture.chunkCount - 1, staysInsert ? .insert : .upsert))
        }
        reads.formUnion(written)
        byteCount = changedByteCount
        self.changes[table.name] = changes
        state.tables[write.table] = (table, capture)
        return rowCount
    }

    /// Removes all rows of a table without a primary key. Any concurrent write to the table is then a conflict, because the
    /// commit would remove its rows too.
    package mutating func empty(_ name: String) throws(DatabaseError) {
        try database.features.require(.tableReplacement, for: "emptying a table in a transaction")
        let outline = try state.outline(of: name)
        precondition(outline.primaryKey.isEmpty, "rows with a key are deleted by key")
        var written = ReadSet(index: snapshot.index)
        written.add(scanOf: outline, condition: nil)
        try database.checkApplied(against: written)
        reads.formUnion(written)
        changes[outline.name] = Changes(isEmptied: true)
        state.tables[outline.name]?.capture = .empty
        remote?.hideAll(of: outline.name)
    }

    /// What the leader has to validate and apply, for a transaction without remote shards.
    package func commit() throws(DatabaseError) -> Commit {
        precondition(remote == nil, "the reads of remote shards must be completed")
        return try commit(reads: reads.completed(from: snapshot))
    }

    /// What the leader has to validate and apply.
    ///
    /// - Parameter reads: the result of `completedReads()`.
    package func commit(reads: ReadSet) throws(DatabaseError) -> Commit {
        var commit = Commit(reads: reads, writes: try writes())
        commit.emptiedTables = changes.filter(\.value.isEmptied).keys.sorted()
        return commit
    }

    /// `reads`, in the form that the leader validates.
    package func completedReads() async throws -> ReadSet {
        try await reads.completed(from: snapshot).completed(fromRemoteShardsOf: snapshot)
    }

    private func captured(_ name: String) throws(DatabaseError) -> DatabaseState.Captured {
        guard let captured = state.tables[name] else {
            throw Catalog.noTable(JSONValue.quoted(name))
        }
        return captured
    }

    /// The rows as the table has them.
    private func converted(_ write: TableWrite) throws(DatabaseError) -> PreparedWrite {
        let table = try captured(write.table).table
        if write.operation == .delete, !table.isKeyed {
            try RowRemoval.check(write.rows, of: table)
            do throws(ArrowError) {
                // The schema tells the leader whether the table was partitioned.
                let rows: ArrowRecordBatch = try write.rows.with(schema: table.schema)
                return PreparedWrite(table: write.table, operation: .delete, rows: rows, keys: rows)
            } catch {
                throw DatabaseError(error, in: "table \"\(table.name)\"")
            }
        }
        let writer = try TableWriter(
            table: table, schema: write.rows.schema, configuration: database.configuration,
            input: write.input(for: table), tableIDs: { _ in [] })
        guard let payload = try writer.encode(write),
            case .write(let command) = try CommandDecoder.decode(payload)
        else { throw DatabaseError(.internalError, "a batch could not be encoded as a write") }
        let rows = try table.batch(command)
        return PreparedWrite(
            table: write.table, operation: write.operation, rows: rows,
            keys: rows.select(table.keyPositions(in: command.layout)))
    }

    /// What all changes together come to.
    private func writes() throws(DatabaseError) -> [TableWrite] {
        var writes: [TableWrite] = []
        for (name, changes) in changes.sorted(by: { $0.key < $1.key }) {
            guard let (table, capture) = state.tables[name] else { continue }
            do throws(StoreError) {
                let keyColumns = Array(table.keyPositions.indices)
                let removesRows: Bool = !table.isKeyed && !changes.deletedKeys.isEmpty
                if removesRows {
                    let rows: ArrowRecordBatch = try Self.joined(changes.deletedKeys)
                    writes.append(TableWrite(table: name, operation: .delete, rows: rows))
                }
                for keys in changes.deletedKeys where table.isKeyed {
                    // A row may have been written again.
                    if let rows = try capture.missing(of: keys, keyColumns: keyColumns) {
                        writes.append(TableWrite(table: name, operation: .delete, rows: rows))
                    }
                }
                var rows: [RowOperation: [ArrowRecordBatch]] = [:]
                for (place, operation) in changes.chunks {
                    guard let batch = try capture.rows(ofChunk: place) else { continue }
                    // Inserts are applied before deletes, which could then remove them.
                    rows[removesRows ? .upsert : operation, default: []].append(batch)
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

extension Database {
    /// How many bytes of rows a commit of several writes may have.
    package var commitByteCountMax: Int { configuration.entryByteCountMax ?? .max }

    /// Throws unless all members can delete rows of a table without a primary key.
    package func requireDeletesByValue() throws(DatabaseError) {
        try features.require(.sqlObjects, for: RowRemoval.name)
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
    func input(for table: Table) -> TableWriter.Input {
        testedTableID == table.writeID ? .tested : .raw
    }

    fileprivate var options: ByteBuffer {
        JSONWriter.object { $0.member("operation", operation.rawValue) }
    }
}
