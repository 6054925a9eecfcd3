import MarbleArrow
import MarbleArrowNIO
package import MarbleEnvironment
import MarbleJSON
public import MarbleRaft
public import MarbleReplication
import MarbleStore
public import NIOCore
import Synchronization

/// The database as a state machine: tables of Arrow record batches, changed only by log entries.
///
/// `apply`, `snapshot` and `restore` are called one at a time, as `RaftStateMachine` requires. All
/// other methods may be called concurrently from any thread. Calls that access a table wait for a
/// lock that `apply` holds briefly while it marks rows, so avoid accessing many tables on an event
/// loop.
///
/// To write, call `writer(table:schemaMessage:)` once per stream and `TableWriter.encode` for each
/// batch, then propose the payload to Raft. Every node applies it, and the proposer decodes the
/// outcome with `WriteOutcome`.
public final class Database: RaftStateMachine {
    let configuration: DatabaseConfiguration
    let storeConfiguration: StoreConfiguration
    /// nil if all tables stay in memory.
    let files: DatabaseFiles?
    /// Tables whose rows are being written to files, by the IDs that writes name them by.
    let tablesWithJobs = Mutex<[UInt64: Table]>([:])
    /// Of all tables together.
    let unsealedByteCount = Mutex(0)
    let storageFailure = Mutex<StoreError?>(nil)
    let catalog = Mutex(Catalog())
    let conditions = ConditionCache()
    let sessions: Mutex<SessionTable>
    let refusedStreams = Mutex(RefusedStreams())
    let stagedBatch = Mutex<StagedBatch?>(nil)
    let pins = Mutex<[RaftIndex: DatabasePin]>([:])
    let maintenance = Mutex(DatabaseMaintenance())
    let changeFeed: ChangeFeed
    /// Held while entries are applied, so that tables can be looked at as they are between two entries.
    let applying = Mutex(())
    /// Odd while a transaction is applied in several steps, and incremented before and after.
    let transactionEpoch = Atomic<UInt64>(0)
    /// What all members can do. Until they have said so, a node uses only what the first release knew.
    let memberFeatures = Mutex(FeatureSource(read: { [.replication, .database] }))
    private let applied = Atomic<UInt64>(0)

    /// Creates an empty database that keeps its tables in memory.
    public init(configuration: DatabaseConfiguration = DatabaseConfiguration()) {
        self.configuration = configuration
        sessions = Mutex(SessionTable(configuration))
        changeFeed = ChangeFeed(byteCountMax: configuration.changesByteCountMax)
        storeConfiguration = StoreConfiguration()
        files = nil
    }

    /// An empty database with tables in files of a file system of the caller's.
    ///
    /// - Parameters:
    ///   - sealedRowCount: memory is sealed after so many changed rows, if not by the default.
    ///   - hasThreads: false where `runFileJobs` is called instead, and time is virtual.
    package init(
        configuration: DatabaseConfiguration, fileSystem: any FileSystem, directory: String,
        sealedRowCount: Int? = nil, hasThreads: Bool = true
    ) {
        self.configuration = configuration
        sessions = Mutex(SessionTable(configuration))
        changeFeed = ChangeFeed(byteCountMax: configuration.changesByteCountMax)
        let files = DatabaseFiles(
            fileSystem: fileSystem, path: directory,
            memoryByteCountMax: configuration.sealedByteCountMax, hasThreads: hasThreads)
        self.files = files
        var store = hasThreads ? StoreConfiguration() : StoreConfiguration(hashSeed: 0)
        store.files = TableFilesConfiguration(directory: files.directory, tableID: 0)
        if let sealedRowCount { store.sealedRowCount = sealedRowCount }
        storeConfiguration = store
    }

    /// Changes about how many bytes of rows may be in memory before they are in files; nil for a quarter of the
    /// machine's memory.
    package func setMemoryLimit(byteCount: Int?) {
        var limits = configuration
        limits.memoryByteCountMax = byteCount
        files?.jobs.setMemoryLimit(byteCount: limits.sealedByteCountMax)
    }

    /// The index of the last entry whose effect is part of the state.
    public var lastApplied: RaftIndex {
        applied.load(ordering: .acquiring)
    }

    func setLastApplied(_ index: RaftIndex) {
        applied.store(index, ordering: .releasing)
    }

    // MARK: Tables

    /// The tables, sorted by name.
    public var tables: [TableDescription] {
        tablesIncludingStaged.filter { !StagingTable.isName($0.name) }
    }

    /// The tables by name, including staging tables.
    package var tablesIncludingStaged: [TableDescription] {
        catalog.withLock { $0.sortedByName }.map(\.description)
    }

    /// Changes on this node when a table comes or goes, or gets other columns.
    package var catalogVersion: Int { catalog.withLock { $0.version } }

    /// Where the files of tables lie; nil if all are in memory.
    package var tableDirectory: String? { files?.directory.path }

    /// Returns the table with the given name. Throws `notFound` if there is none.
    public func table(named name: String) throws(DatabaseError) -> TableDescription {
        try find(name).description
    }

    func find(_ name: String) throws(DatabaseError) -> Table {
        try find(name, in: catalog.withLock { $0 })
    }

    func find(_ name: String, in catalog: Catalog) throws(DatabaseError) -> Table {
        guard let table = try catalog.table(named: name) else {
            throw Self.noTable(JSONValue.quoted(name))
        }
        return table
    }

    private func lookUp(_ name: String) throws(DatabaseError) -> Table? {
        try catalog.withLock { $0 }.table(named: name)
    }

    static func noTable(_ name: String) -> DatabaseError {
        DatabaseError(
            .notFound,
            """
            there is no table \(name); create it with the action create_table or by \
            writing to it, or call list_flights to see the existing tables
            """, reason: .tableNotFound)
    }

    /// How far a session of numbered writes is: the highest sequence that took effect, and the log index of its last
    /// write. Nil for a session that has written nothing, or is forgotten.
    package func lastWrite(ofSession name: String) -> (sequence: UInt64, index: RaftIndex)? {
        sessions.withLock { $0.last(of: name) }
    }

    // MARK: Proposals

    /// Returns a proposal that creates a table.
    ///
    /// - Parameters:
    ///   - name: The table's name.
    ///   - schemaMessage: An Arrow schema message, either bare (as in `FlightData.data_header`) or
    ///     encapsulated (as at the start of an IPC stream).
    ///   - primaryKey: The key columns; nil to use the schema metadata `marble.primary_key`. If the
    ///     key is empty or unspecified, rows are appended.
    ///   - ifNotExists: Whether to succeed if a table with the same columns and key exists.
    /// - Throws: `invalidArgument` for an invalid name, schema or key; `unimplemented` for an
    ///   unsupported type. An existing table is detected only when the proposal is applied, with
    ///   the outcome `alreadyExists`.
    public func createTableCommand(
        name: String, schemaMessage: ByteBuffer, primaryKey: [String]?, ifNotExists: Bool = false
    ) throws(DatabaseError) -> ByteBuffer {
        _ = try lookUp(name)
        let definition = try TableDefinition(
            proposed: name, schemaMessage: schemaMessage, primaryKey: primaryKey,
            hasAllKeys: membersHave(.pins))
        return CommandEncoder.createTable(definition, ifNotExists: ifNotExists)
    }

    /// Returns a proposal that drops a table and all its rows. The outcome is `notFound` if the
    /// table doesn't exist when the proposal is applied. Throws `invalidArgument` for an invalid
    /// table name.
    public func dropTableCommand(name: String) throws(DatabaseError) -> ByteBuffer {
        try TableDefinition.check(name: name)
        _ = try lookUp(name)
        return CommandEncoder.dropTable(name: name)
    }

    /// Returns a writer that validates and encodes the batches of one stream.
    ///
    /// - Parameters:
    ///   - name: The table's name.
    ///   - schemaMessage: The stream's schema: the table's columns, or only the primary key's.
    /// - Throws: `notFound` if the table doesn't exist, `failedPrecondition` if the schema doesn't
    ///   match the table's, or `invalidArgument` or `unimplemented` if the schema can't be read.
    public func writer(
        table name: String, schemaMessage: ByteBuffer
    ) throws(DatabaseError) -> TableWriter {
        let table = try find(name)
        let (schema, _) = try TableDefinition.decodeSchema(
            schemaMessage, subject: "the stream to table \"\(name)\"")
        return try TableWriter(
            table: table, schema: schema, configuration: configuration, isRefused: isRefused,
            tableIDs: tableIDs)
    }

    /// Whether a session's sequence was refused, and all members can try it again.
    private func isRefused(session: String, sequence: UInt64) -> Bool {
        sessions.withLock { $0.hasRefused(session: session, sequence: sequence) }
            && membersHave(.retriedWrites)
    }

    /// The IDs of tables that a write depends on.
    private func tableIDs(_ names: [String]) throws(DatabaseError) -> [UInt64] {
        guard membersHave(.conditionalWrites) else {
            throw DatabaseError(
                .failedPrecondition,
                "\"unchanged_since\" needs all nodes to run this version; upgrade the others",
                reason: .upgradeRequired)
        }
        var ids: [UInt64] = []
        for name in names { ids.append(try find(name).writeID) }
        return ids
    }

    /// A proposal that removes all rows of a table.
    package func truncateTableCommand(name: String) throws(DatabaseError) -> ByteBuffer {
        guard membersHave(.conditionalWrites) else {
            throw DatabaseError(
                .failedPrecondition, "this needs all nodes to run this version; upgrade the others",
                reason: .upgradeRequired)
        }
        return CommandEncoder.truncateTable(id: try find(name).writeID)
    }

    /// Whether a write may be refused though the next one of the same stream isn't: an insert, or a session's.
    /// Other writes fail only once their table is gone, and then so does all that follows.
    package static func mayRefuseAlone(_ payload: ByteBuffer) -> Bool {
        guard let prefix = try? CommandDecoder.prefix(of: ArrowBuffer(payload)) else { return true }
        return prefix.operation == .insert || !prefix.text.isEmpty || prefix.condition != nil
    }

    /// The same, where the table may be missing, or have columns without a type: that changes with the
    /// stream's first batch, once it is known to be valid. See `TableWriter.preparation`.
    ///
    /// - Parameter canAlter: all nodes know the command that gives columns a type.
    package func openWriter(
        table name: String, schemaMessage: ByteBuffer, canAlter: Bool
    ) throws(DatabaseError) -> TableWriter {
        let (schema, _) = try TableDefinition.decodeSchema(
            schemaMessage, subject: "the stream to table \"\(name)\"")
        let definition: TableDefinition
        let preparation: TablePreparation
        if let table = try lookUp(name) {
            guard canAlter, let typed = table.schema(typedAs: schema) else {
                return try writer(table: name, schemaMessage: schemaMessage)
            }
            definition = try TableDefinition(
                name: name, schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(typed)),
                primaryKey: table.primaryKey)
            preparation = .alter(table, definition)
        } else {
            definition = try TableDefinition(
                proposed: name, schemaMessage: schemaMessage, primaryKey: nil,
                hasAllKeys: membersHave(.pins))
            preparation = .create(definition)
        }
        return try TableWriter(
            table: Table(id: 0, definition: definition, store: storeConfiguration), schema: schema,
            configuration: configuration, preparation: preparation, isRefused: isRefused,
            tableIDs: tableIDs)
    }

    /// Summarizes an entry's payload for log listings. Returns nil if the payload is not a command.
    public func summary(of payload: ByteBuffer) -> CommandSummary? {
        guard let command = try? CommandDecoder.decode(payload) else { return nil }
        let operation = command.operation.name
        switch command {
        case .write(let write):
            let name = catalog.withLock { $0.byID[write.tableID]?.name }
            return CommandSummary(
                operation: operation, table: name, tableID: write.tableID,
                rowCount: write.rowCount, byteCount: payload.readableBytes)
        case .createTable(let create):
            return CommandSummary(
                operation: operation, table: create.name, tableID: nil, rowCount: 0,
                byteCount: payload.readableBytes)
        case .alterTable(let alter):
            let name = catalog.withLock { $0.byID[alter.tableID]?.name }
            return CommandSummary(
                operation: operation, table: name, tableID: alter.tableID, rowCount: 0,
                byteCount: payload.readableBytes)
        case .dropTable(let name):
            return CommandSummary(
                operation: operation, table: name, tableID: nil, rowCount: 0,
                byteCount: payload.readableBytes)
        case .transaction(let transaction):
            let names = Set(
                transaction.writes.compactMap { write in
                    catalog.withLock { $0.byID[write.tableID]?.name }
                })
            return CommandSummary(
                operation: operation, table: names.count == 1 ? names.first : nil, tableID: nil,
                rowCount: transaction.writes.reduce(0) { $0 + $1.rowCount },
                byteCount: payload.readableBytes)
        case .redefineTable(let redefine):
            return CommandSummary(
                operation: operation, table: redefine.name, tableID: redefine.tableID, rowCount: 0,
                byteCount: payload.readableBytes)
        case .publishTable(let publish):
            return CommandSummary(
                operation: operation, table: publish.name, tableID: publish.tableID, rowCount: 0,
                byteCount: payload.readableBytes)
        case .compactTable(let id), .compactUnkeyedTable(let id), .truncateTable(let id):
            let name = catalog.withLock { $0.byID[id]?.name }
            return CommandSummary(
                operation: operation, table: name, tableID: id, rowCount: 0,
                byteCount: payload.readableBytes)
        case .pin, .unpin:
            return CommandSummary(
                operation: operation, table: nil, tableID: nil, rowCount: 0,
                byteCount: payload.readableBytes)
        }
    }
}
