public import MarbleArrow
import MarbleArrowNIO
package import MarbleEnvironment
public import MarbleRaft
public import MarbleReplication
package import MarbleStore
public import NIOCore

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
    package let catalog = SharedCatalog()
    package let drafting: DraftStorage
    package let definitionMemory: DefinitionMemory
    let features = MemberFeatures()
    let changeFeed: ChangeFeed
    package let storage: TableStorage
    let rows: RowStateMachine
    let sequencer: WriteSequencer
    package let pins: PinRegistry
    package let watches: TableWatches
    package let changes: TableChanges
    package let commands: CommandBuilder
    let conditions = ConditionCache()
    package let reader: TableReader
    let progress = ApplyProgress()
    let applier: LogApplier
    let state: ReplicatedState

    /// Creates an empty database that keeps its tables in memory.
    public convenience init(configuration: DatabaseConfiguration = DatabaseConfiguration()) {
        self.init(configuration, files: nil, store: StoreConfiguration())
    }

    /// Creates a database that stores tables in files once they exceed its memory budget.
    ///
    /// - Parameters:
    ///   - configuration: The limits.
    ///   - directory: A directory used only by this database; created on the first write to it.
    public convenience init(
        configuration: DatabaseConfiguration = DatabaseConfiguration(), directory: String
    ) {
        self.init(
            configuration: configuration, fileSystem: PosixFileSystem(), directory: directory)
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
            memoryByteCountMax: configuration.budget.unflushedByteCountMax, hasThreads: hasThreads)
        var store = hasThreads ? StoreConfiguration() : StoreConfiguration(hashSeed: 0)
        store.files = TableFilesConfiguration(directory: files.directory, tableID: 0)
        if let sealedRowCount { store.sealedRowCount = sealedRowCount }
        self.init(configuration, files: files, store: store)
    }

    private init(
        _ configuration: DatabaseConfiguration, files: DatabaseFiles?, store: StoreConfiguration
    ) {
        self.configuration = configuration
        pins = PinRegistry(now: configuration.now)
        changeFeed = ChangeFeed(
            byteCountMax: configuration.changesByteCountMax, now: configuration.now)
        storage = TableStorage(
            catalog, files: files, storeConfiguration: store, features: features,
            memoryByteCount: configuration.memoryByteCount)
        rows = RowStateMachine(catalog, storage: storage, changeFeed: changeFeed)
        sequencer = WriteSequencer(configuration, rows: rows, catalog: catalog, features: features)
        drafting = DraftStorage(
            configuration, catalog: catalog, features: features, storage: storage)
        definitionMemory = DefinitionMemory(
            catalog, byteCountMax: configuration.budget.definitionByteCountMax)
        commands = CommandBuilder(
            configuration, storeConfiguration: store, catalog: catalog, sequencer: sequencer,
            pins: pins, features: features, now: { [changeFeed] in changeFeed.wallTime ?? .now })
        reader = TableReader(
            configuration: configuration, catalog: catalog, storage: storage, pins: pins,
            progress: progress, conditions: conditions)
        watches = TableWatches(catalog, progress: progress)
        changes = TableChanges(
            configuration: configuration, catalog: catalog, changeFeed: changeFeed,
            conditions: conditions, progress: progress, storage: storage)
        state = ReplicatedState(
            configuration: configuration, catalog: catalog, storage: storage, rows: rows,
            sequencer: sequencer, changeFeed: changeFeed, progress: progress)
        applier = LogApplier(state, pins: pins, watches: watches)
    }

    /// Nil if all tables stay in memory.
    var files: DatabaseFiles? { storage.files }

    /// The index of the last entry whose effect is part of the state.
    public var lastApplied: RaftIndex { progress.lastApplied }

    /// Applies committed commands and returns their outcomes, which `WriteOutcome` decodes.
    ///
    /// The database stops at a command that this version doesn't understand, and so does its `RaftServer`. That entry and all
    /// later ones fail with `dataLoss`, and `lastApplied` stays before them.
    public func apply(_ entries: [RaftEntry]) -> [ByteBuffer] {
        applier.apply(entries)
    }

    /// Captures the state as of the last applied entry, sharing memory.
    public func snapshot() throws -> any RaftSnapshotCapture { try state.capture() }

    /// Replaces the whole state with a snapshot. Scans in progress continue to read the state that
    /// they captured.
    ///
    /// - Throws: `dataLoss` if the snapshot is corrupt, or any error that the source throws. The
    ///   state is then unchanged.
    public func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) throws {
        try state.restore(from: snapshot, index: index)
    }

    /// Returns a hash of the database's tables, rows, sessions and unfinished streams that is
    /// independent of their layout in memory.
    ///
    /// Two nodes that have applied the same entries have the same hash, even if one was restored
    /// from a snapshot. This method reads every row; call it only while no entries are being
    /// applied.
    public func stateHash() -> UInt64 { state.hash() }

    // MARK: Tables

    /// The tables, sorted by name.
    public var tables: [TableDescription] {
        catalog.current.sortedByName
            .filter {
                !$0.isJournalSegment && !StagingTable.isName($0.name)
                    && !QualifiedName.isTemporary($0.name)
            }.map(\.description)
    }

    /// Returns the table with the given name. Throws `notFound` if there is none.
    public func table(named name: String) throws(DatabaseError) -> TableDescription {
        try catalog.find(name).description
    }

    /// Captures a table's current rows for reading in batches.
    ///
    /// The caller is responsible for consistency. Before a `linearizable` read, it waits until
    /// `lastApplied` reaches Raft's read index; for a ticket with an `index`, until it reaches that
    /// index.
    ///
    /// - Throws: `notFound` for an unknown table, `invalidArgument` for an unknown column, or
    ///   `failedPrecondition` for key order on a table without a primary key. If the request needs
    ///   a shard that this node doesn't hold, the error has the reason `shardUnavailable`.
    public func scan(_ request: ScanRequest) throws(DatabaseError) -> TableScan {
        try reader.scan(request, of: nil)
    }

    /// Returns the schema of the batches that a scan would produce. Throws the same errors as
    /// `scan`.
    public func schema(of request: ScanRequest) throws(DatabaseError) -> ArrowSchema {
        try reader.schema(of: request)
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

    /// Summarizes an entry's payload for log listings. Returns nil if the payload is not a command.
    public func summary(of payload: ByteBuffer) -> CommandSummary? {
        CommandSummary.of(payload, in: catalog.current)
    }

    // MARK: For the engine

    /// Sets the source of the features that all members have. Without one, all features of this release are used.
    package func setMemberFeatures(_ source: @escaping @Sendable () -> RaftFeatures) {
        features.setSource(source)
    }

    /// Whether all members have a feature.
    package func membersHave(_ feature: RaftFeatures) -> Bool { features.contains(feature) }

    /// Whether this node may use a feature that only saves work. Users can't avoid its log entries, so a downgrade turns it off.
    package func mayOptimize(with feature: RaftFeatures) -> Bool {
        membersHave(feature) && !sequencer.preparesDowngrade
    }

    /// Signals the next write that this node applies to one of some tables, in place of the previous alarm.
    package func setAlarm(for tables: Set<String>, signal: AsyncStream<Void>.Continuation) {
        let ids = catalog.withLock { catalog in tables.compactMap { catalog.byName[$0]?.writeID } }
        changeFeed.setAlarm(for: Set(ids), signal: signal)
    }

    /// Has this node note when its tables lose rows, for the refreshes that read no journal.
    package func timeRemovals(by clock: @escaping @Sendable () -> CommitTime) {
        changeFeed.setWallClock(clock)
    }

    /// They cover all entries that a snapshot can have; nil if this node can't tell. It may block.
    func removalTimes(of name: String) -> RemovalTimes? {
        progress.betweenEntries {
            guard let table = catalog.withLock({ $0.byName[name] }), table.failure == nil else {
                return nil
            }
            return changeFeed.removalTimes(of: table.writeID)
        }
    }

    /// How far a session of numbered writes is: the highest sequence that took effect, and the log index of its last
    /// write. Nil for a session that has written nothing, or is forgotten.
    package func lastWrite(ofSession name: String) -> (sequence: UInt64, index: RaftIndex)? {
        sequencer.lastWrite(ofSession: name)
    }

    /// Whether this replica has forgotten evicted sessions since the last call, so that their retries would be written again.
    package func takeHasForgottenSessions() -> Bool { sequencer.takeHasForgotten() }

    /// Throws `failedPrecondition` if a session has written to another table, so that resuming it would skip unwritten rows.
    package func checkResumable(session name: String, table: String) throws(DatabaseError) {
        guard sequencer.hasWritten(session: name, outside: table) else { return }
        throw DatabaseError(
            .failedPrecondition,
            "the session can't be resumed for table \"\(table)\", because it has written to another table, or to one that has since been dropped, emptied or replaced; use a new session name"
        )
    }

    /// Whether `lastWrite(ofSession:)` will still know a session after its eviction; nil for one that isn't an `ImportSession`.
    package func retainsImport(session name: String) -> Bool? {
        sequencer.retainsImport(session: name)
    }

    /// Leaves the evicted sessions of imports out of this process's snapshots, so that release 0.4.0 can read them.
    package func omitImportsFromSnapshots() { sequencer.omitImportsFromSnapshots() }

    /// How many bytes of rows a commit of several writes may have.
    package var commitByteCountMax: Int { configuration.entryByteCountMax ?? .max }

    /// Throws unless all members can delete rows of a table without a primary key.
    package func requireDeletesByValue() throws(DatabaseError) {
        try features.require(.sqlObjects, for: RowRemoval.name)
    }

    /// Whether a table's rows may be on other nodes, so that this node's row count is only a lower bound.
    package func isDistributed(table name: String) -> Bool {
        isDistributed && catalog.isPartitioned(table: name)
    }

    /// Throws if the change would be refused now. Changes nothing.
    package func check(_ change: ObjectChange) throws(DatabaseError) {
        _ = try commands.objectCommand(change)
        let current: Catalog = catalog.current
        _ = try ObjectPlan(change, in: current).transition(
            of: change, in: current, isFollowed: commands.isFollowed(change))
    }

    /// The state at an index that is pinned, for a backup. Throws `notFound` if it isn't kept here.
    package func pinnedSnapshot(at index: RaftIndex) throws(DatabaseError) -> PinnedSnapshot {
        try storage.checkUndamaged()
        return PinnedSnapshot(try pins.pinned(index))
    }

    /// Throws a conflict if a write that this node has applied overlaps a read set. Only the leader's check at commit is
    /// conclusive; this one reports a conflict early.
    package func checkApplied(against reads: ReadSet, skipsGaps: Bool = false) throws(DatabaseError)
    {
        try ReadSetValidator(reads, self).checkApplied(after: reads.index, skipsGaps: skipsGaps)
    }

    /// Runs the jobs that write files, in a database without threads of its own. True if there were any.
    ///
    /// - Parameter merges: false for those that write sealed memory alone.
    @discardableResult
    package func runFileJobs(merges: Bool = true) -> Bool {
        files?.jobs.runAll(merges: merges) ?? false
    }

    /// The disk space that pins and readers keep occupied. From any thread.
    package func measure(_ retired: inout RetiredFiles, uptime: Duration) -> RetiredFiles.Usage {
        let version: Int = catalog.census(\.fileVersion)
        if retired.isSettled(at: version, uptime: uptime) { return RetiredFiles.Usage() }
        storage.noteRetiredFiles()
        return retired.measure(
            tables: catalog.tables(\.stored).map { $0.store.capture() }, pinned: pins.captures,
            named: files?.namedFiles ?? [], uptime: uptime, version: version)
    }

    /// Whether nodes may have different shards of the partitioned tables. Once true, it stays so.
    package var isDistributed: Bool { shardLayout != nil }

    /// Nil unless the database is distributed.
    package var shardLayout: ShardLayout? { storage.distribution.layout }

    package var localShards: LocalShards { LocalShards(database: self) }

    /// Whether a write may be refused though the next one of the same stream isn't: an insert, or a session's.
    /// Other writes fail only once their table is gone, and then so does all that follows.
    package static func mayRefuseAlone(_ payload: ByteBuffer) -> Bool {
        guard let prefix = try? CommandDecoder.prefix(of: ArrowBuffer(payload)) else { return true }
        return prefix.operation == .insert || !prefix.text.isEmpty || prefix.condition != nil
    }
}
