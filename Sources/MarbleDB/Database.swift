import MarbleArrow
import MarbleArrowNIO
package import MarbleEnvironment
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
    let catalog = SharedCatalog()
    let features = MemberFeatures()
    let changeFeed: ChangeFeed
    package let storage: TableStorage
    let rows: RowStateMachine
    let sequencer: WriteSequencer
    let definitions: CatalogStateMachine
    package let pins = PinRegistry()
    let watches = TableWatches()
    package let commands: CommandBuilder
    let conditions = ConditionCache()
    /// Held while entries are applied, so that tables can be looked at as they are between two entries.
    let applying = Mutex(())
    /// Odd while a transaction is applied in several steps, and incremented before and after.
    let transactionEpoch = Atomic<UInt64>(0)
    /// The memory budget in effect, in bytes. Determining the default reads several system files.
    let memoryBudget: Atomic<Int>
    /// Set at the first entry that this version doesn't understand. Nothing is applied from then on.
    let unknownEntry = Mutex<RaftError?>(nil)
    private let applied = Atomic<UInt64>(0)

    /// Creates an empty database that keeps its tables in memory.
    public convenience init(configuration: DatabaseConfiguration = DatabaseConfiguration()) {
        self.init(configuration, files: nil, store: StoreConfiguration())
    }

    /// An empty database with tables in files of a file system of the caller's.
    ///
    /// - Parameters:
    ///   - sealedRowCount: memory is sealed after so many changed rows, if not by the default.
    ///   - hasThreads: false where `runFileJobs` is called instead, and time is virtual.
    package convenience init(
        configuration: DatabaseConfiguration, fileSystem: any FileSystem, directory: String,
        sealedRowCount: Int? = nil, hasThreads: Bool = true
    ) {
        let files = DatabaseFiles(
            fileSystem: fileSystem, path: directory,
            memoryByteCountMax: configuration.sealedByteCountMax, hasThreads: hasThreads)
        var store = hasThreads ? StoreConfiguration() : StoreConfiguration(hashSeed: 0)
        store.files = TableFilesConfiguration(directory: files.directory, tableID: 0)
        if let sealedRowCount { store.sealedRowCount = sealedRowCount }
        self.init(configuration, files: files, store: store)
    }

    private init(
        _ configuration: DatabaseConfiguration, files: DatabaseFiles?, store: StoreConfiguration
    ) {
        self.configuration = configuration
        memoryBudget = Atomic(configuration.memoryByteCount)
        changeFeed = ChangeFeed(byteCountMax: configuration.changesByteCountMax)
        storage = TableStorage(catalog, files: files, storeConfiguration: store, features: features)
        rows = RowStateMachine(catalog, storage: storage, changeFeed: changeFeed)
        sequencer = WriteSequencer(configuration, rows: rows)
        definitions = CatalogStateMachine(
            configuration: configuration, catalog: catalog, storage: storage, rows: rows,
            changeFeed: changeFeed)
        commands = CommandBuilder(
            configuration, storeConfiguration: store, catalog: catalog, sequencer: sequencer,
            pins: pins, features: features)
    }

    /// Nil if all tables stay in memory.
    var files: DatabaseFiles? { storage.files }

    /// Sets the source of the features that all members have. Without one, all features of this release are used.
    package func setMemberFeatures(_ source: @escaping @Sendable () -> RaftFeatures) {
        features.setSource(source)
    }

    /// Whether all members have a feature.
    package func membersHave(_ feature: RaftFeatures) -> Bool { features.contains(feature) }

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
        catalog.withLock { $0.sortedByName }
            .filter {
                !$0.isJournalSegment && !StagingTable.isName($0.name)
                    && !QualifiedName.isTemporary($0.name)
            }.map(\.description)
    }

    /// The tables by name, including staging tables, temporary tables and the segments of change journals.
    package var tablesIncludingStaged: [TableDescription] {
        catalog.withLock { $0.sortedByName }.map(\.description)
    }

    /// Changes on this node when a table or catalog object comes, goes or is redefined.
    package var catalogVersion: Int { catalog.withLock { $0.version } }

    package func hasTable(named name: String) -> Bool {
        catalog.withLock { $0.byName[name] != nil }
    }

    /// Whether a table with this name exists and is partitioned.
    package func isPartitioned(table name: String) -> Bool {
        catalog.withLock { $0.byName[name]?.partitioned != nil }
    }

    /// The rows and bytes of all partitioned tables, by shard; empty if there are no such tables. The bytes include journals.
    package var shardSizes: [(rowCount: Int, byteCount: Int)] {
        var sizes: [(rowCount: Int, byteCount: Int)] = []
        for table in catalog.withLock({ $0.all.filter { $0.partitioned != nil } }) {
            for (shard, rows) in (table.store.capture().shards?.captures ?? []).enumerated() {
                if shard == sizes.count { sizes.append((0, 0)) }
                if !table.isJournalSegment { sizes[shard].rowCount += rows.rowCount }
                sizes[shard].byteCount += rows.byteCount
            }
        }
        return sizes
    }

    /// Where the files of tables lie; nil if all are in memory.
    package var tableDirectory: String? { files?.directory.path }

    /// Returns the table with the given name. Throws `notFound` if there is none.
    public func table(named name: String) throws(DatabaseError) -> TableDescription {
        try catalog.find(name).description
    }

    /// How far a session of numbered writes is: the highest sequence that took effect, and the log index of its last
    /// write. Nil for a session that has written nothing, or is forgotten.
    package func lastWrite(ofSession name: String) -> (sequence: UInt64, index: RaftIndex)? {
        sequencer.lastWrite(ofSession: name)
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
        try commands.createTableCommand(
            name: name, schemaMessage: schemaMessage, primaryKey: primaryKey,
            ifNotExists: ifNotExists)
    }

    /// Returns a proposal that drops a table and all its rows. The outcome is `notFound` if the
    /// table doesn't exist when the proposal is applied. Throws `invalidArgument` for an invalid
    /// table name.
    public func dropTableCommand(name: String) throws(DatabaseError) -> ByteBuffer {
        try commands.dropTableCommand(name: name)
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
        try commands.writer(table: name, schemaMessage: schemaMessage)
    }

    /// Whether a write may be refused though the next one of the same stream isn't: an insert, or a session's.
    /// Other writes fail only once their table is gone, and then so does all that follows.
    package static func mayRefuseAlone(_ payload: ByteBuffer) -> Bool {
        guard let prefix = try? CommandDecoder.prefix(of: ArrowBuffer(payload)) else { return true }
        return prefix.operation == .insert || !prefix.text.isEmpty || prefix.condition != nil
    }

    /// Summarizes an entry's payload for log listings. Returns nil if the payload is not a command.
    public func summary(of payload: ByteBuffer) -> CommandSummary? {
        CommandSummary.of(payload, in: catalog.current)
    }
}
