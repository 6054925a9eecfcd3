import MarbleRaft
import MarbleReplication
package import MarbleStore
import Synchronization

/// Accounts for the memory of a group's tables, and has their rows flushed to files and compacted.
package final class TableStorage: Sendable {
    /// Nil if all tables stay in memory.
    let files: DatabaseFiles?
    let indexes: IndexBuilder?
    let distribution = Distribution()
    let failedTables: FailedTables
    package let damageReporter: DamageReporter
    private let baseConfiguration: StoreConfiguration
    private let catalog: SharedCatalog
    private let features: MemberFeatures
    /// Tables whose rows are being written to files, by write ID.
    private let tablesWithJobs = Mutex<[UInt64: Table]>([:])
    private let memtables = Mutex(MemtableUsage())
    private let storageFailure = Mutex<StoreError?>(nil)
    private let maintenance = Mutex(Maintenance())
    /// In bytes. Determining the default reads several system files.
    private let memoryBudget: Atomic<Int>
    private let replayByteCountMax: Atomic<Int> = Atomic(.max)

    init(
        _ catalog: SharedCatalog, files: DatabaseFiles?, storeConfiguration: StoreConfiguration,
        features: MemberFeatures, memoryByteCount: Int
    ) {
        memoryBudget = Atomic(memoryByteCount)
        self.catalog = catalog
        self.features = features
        self.files = files
        indexes = files.map { IndexBuilder(catalog, files: $0) }
        failedTables = FailedTables(catalog, files: files)
        damageReporter = DamageReporter(catalog, files: files)
        baseConfiguration = storeConfiguration
    }

    /// Whether snapshots name table files, instead of holding all rows.
    var namesFiles: Bool {
        files != nil && (distribution.layout != nil || features.contains(.stateFiles))
    }

    /// Where the files of tables lie; nil if all are in memory.
    package var tableDirectory: String? { files?.directory.path }

    /// For a new table.
    var storeConfiguration: StoreConfiguration {
        var configuration: StoreConfiguration = distribution.configuration(baseConfiguration)
        configuration.memtableScale = memtableScale
        return configuration
    }

    /// Why the tables' state is no longer known; nil while it is.
    var failure: StoreError? { storageFailure.withLock { $0 } }

    /// Fails the tables of a lost file, or else the node.
    func fail(_ error: StoreError) {
        if !failedTables.contain(error) { storageFailure.withLock { $0 = error } }
    }

    /// Fails the node, because a failed table keeps it from knowing something that its peers may know.
    func stop(_ unknown: String, _ failure: TableFailure) {
        let error = StoreError(
            .damaged,
            """
            this node can't tell \(unknown), because the table file \(failure.file) is damaged or \
            missing; start a node that has the file, or see docs/operations/repair.md
            """)
        storageFailure.withLock { $0 = $0 ?? error }
    }

    /// Whether the cluster has other nodes with tables.
    var hasPeers: Bool { files?.directory.damaged.isRepairable == true }

    var unknownOutcomes: UnknownOutcomes { UnknownOutcomes(catalog: catalog, storage: self) }

    var uncertainty: MemtableUncertainty { MemtableUncertainty(catalog: catalog, storage: self) }

    /// Fails if damage has caused an entry's error. That is no outcome: the nodes with intact files carry the command out.
    func failIfDamaged(_ error: DatabaseError) {
        if let cause = error.cause as? StoreError, cause.code == .damaged { fail(cause) }
    }

    /// The damage that an entry has read, so that the tables may differ from those of other nodes.
    var damage: StoreError? {
        (failure ?? files?.directory.lookups.failure).flatMap { $0.code == .damaged ? $0 : nil }
    }

    /// Keeps such tables from clients and peers while the node hands over its work.
    func checkUndamaged() throws(DatabaseError) {
        guard let damage, hasPeers else { return }
        // The damage names a column, of a table that the caller may not be allowed to see.
        throw DatabaseError(
            .dataLoss,
            "this node is restarting, because a write has read a damaged file; try again, or use another node",
            reason: .temporary, cause: damage)
    }

    /// Reads a whole table file, and has it repaired if it is damaged.
    package func verifyFile(_ name: String) throws(DatabaseError) {
        guard let directory = files?.directory else { return }
        do throws(StoreError) { try directory.verify(name) } catch {
            guard hasPeers || error.code == .damaged else {
                // A file that was removed while it is mapped is written again soon.
                throw DatabaseError(.dataLoss, "\(error.message); try again", cause: error)
            }
            throw DatabaseError(
                .dataLoss, "\(error.message); \(DatabaseError.damageRemedy(isTemporary: hasPeers))",
                reason: hasPeers ? .temporary : .tableDamaged, cause: error)
        }
    }

    // MARK: Memory

    /// Changes about how many bytes of rows may be in memory before they are in files; nil for a quarter of the
    /// machine's memory.
    package func setMemoryLimit(byteCount: Int?) {
        var limits = DatabaseConfiguration()
        limits.memoryByteCountMax = byteCount
        memoryBudget.store(limits.memoryByteCount, ordering: .relaxed)
        files?.jobs.setMemoryLimit(byteCount: limits.budget.unflushedByteCountMax)
    }

    /// The limit that ``setMemoryLimit(byteCount:)`` or the configuration has set, in bytes.
    package var memoryLimit: Int { memoryBudget.load(ordering: .relaxed) }

    /// Changes how much of the log a restart may have to apply again. There is no limit until then.
    package func setReplayLimit(byteCount: Int) {
        replayByteCountMax.store(max(byteCount, 1), ordering: .relaxed)
        files?.jobs.setReplayLimit(byteCount: byteCount)
    }

    /// In bytes.
    var replayLimit: Int { replayByteCountMax.load(ordering: .relaxed) }

    package var budget: MemoryBudget { MemoryBudget(byteCount: memoryLimit) }

    /// The size of the rows that aren't sealed yet, on the node that holds the most shards.
    var memtableByteCount: Int { memtables.withLock { $0.byteCount } }

    /// Replicated. From any thread.
    package var memtableScale: MemtableScale { memtables.withLock { $0.scale } }

    /// Also seals the tables that exceed the new limits, because they may not be written again.
    func setMemtableScale(_ scale: MemtableScale) {
        memtables.withLock { $0.scale = scale }
        for table in catalog.current.sortedByID {
            guard let store = table.partitioned else { continue }
            changing(table) { store.setMemtableScale(scale) }
        }
    }

    var unstoredByteCount: Int {
        memtables.withLock { $0.heldByteCount } + (files?.jobs.sealedByteCount ?? 0)
            + maintenance.withLock { $0.livenessByteCount + $0.tailByteCount }
    }

    var isWritingFiles: Bool {
        guard let jobs = files?.jobs else { return false }
        return (jobs.sealedByteCount + jobs.mergedByteCount > 0 || jobs.isJournaling)
            && jobs.failure.current == nil
    }

    /// How many bytes may be in memory of all tables together before some are sealed. The same on all nodes.
    static let unsealedByteCountMax = 256 << 20

    /// Notes what a change has done to a table's memory, of which there were so many bytes before.
    func changed(_ table: Table, unsealedByteCount before: Int) {
        catalog.changes.note(table)
        guard files != nil else { return }
        handOverJobs(of: table)
        let usage: MemtableUsage = memtables.withLock { usage in
            usage.add(table.store.changes.memoryByteCount - before, of: table)
            return usage
        }
        if !failedTables.isEmpty { uncertainty.check() }
        guard usage.byteCount > Self.unsealedByteCountMax else { return }
        failedTables.noteLimitReached()
        // Many tables that are each small enough.
        let sizes: [(table: Table, byteCount: Int)] = catalog.current.all.map {
            ($0, usage.byteCount(of: $0))
        }
        // Of equally large tables, every node seals the oldest.
        guard
            let largest = sizes.max(by: {
                ($0.byteCount, $1.table.id) < ($1.byteCount, $0.table.id)
            })?.table
        else { return }
        let largestByteCount = largest.store.changes.memoryByteCount
        largest.store.seal()
        catalog.changes.note(largest)
        memtables.withLock {
            $0.add(largest.store.changes.memoryByteCount - largestByteCount, of: largest)
        }
        handOverJobs(of: largest)
    }

    /// How much can be written at least to a table before it, or another table, is sealed.
    struct Headroom {
        var rowCount: Int = .max
        var byteCount: Int = .max
        var memoryByteCount: Int = .max

        func holds(rowCount: Int, byteCount: Int) -> Bool {
            rowCount < self.rowCount && byteCount < self.byteCount
                && UnsealedChanges(rowCount: rowCount, byteCount: byteCount).memoryByteCount
                    < memoryByteCount
        }
    }

    func headroom(of table: Table) -> Headroom {
        guard files != nil else { return Headroom() }
        let changes: UnsealedChanges = table.store.changes
        let (numerator, denominator) = table.partitioned?.sealScale ?? (1, 1)
        return Headroom(
            rowCount: baseConfiguration.sealedRowCount / denominator * numerator - changes.rowCount,
            byteCount: baseConfiguration.sealedByteCount / denominator * numerator
                - changes.byteCount,
            memoryByteCount: Self.unsealedByteCountMax - memtableByteCount)
    }

    /// Whether a write fills at least a 1,024th of a memtable. All replicas agree.
    func isBulk(_ write: (rowCount: Int, byteCount: Int)) -> Bool {
        write.rowCount >= baseConfiguration.sealedRowCount >> 10
            || write.byteCount >= baseConfiguration.sealedByteCount >> 10
    }

    /// How much `memtableByteCount` can grow until a table's memtable is full, or has some size.
    func memtableRoom(of table: Table, upTo byteCountMax: Int?) -> Int {
        let room: Headroom = headroom(of: table)
        let untilFull = UnsealedChanges(rowCount: room.rowCount, byteCount: room.byteCount)
        let byteCount: Int = min(
            untilFull.memoryByteCount, (byteCountMax ?? .max) - table.store.changes.memoryByteCount)
        var usage: MemtableUsage = MemtableUsage()
        usage.scale = memtableScale
        usage.add(max(byteCount, 0), of: table)
        return usage.byteCount
    }

    /// Changes a table, and notes what that does to its memory.
    func changing<Failure>(_ table: Table, _ change: () throws(Failure) -> Void) throws(Failure) {
        let unsealedByteCount = table.store.changes.memoryByteCount
        defer { changed(table, unsealedByteCount: unsealedByteCount) }
        try change()
    }

    /// Changes which shards of a table this node has. That happens at different entries on different nodes, so it seals nothing.
    func changeCopies<Failure>(
        of table: Table, _ change: (inout ShardCopies) throws(Failure) -> Void
    ) throws(Failure) {
        defer {
            handOverJobs(of: table)
            catalog.changes.note(table)
            if table.store.hasOpenJobs { tablesWithJobs.withLock { $0[table.writeID] = table } }
            maintenance.withLock { $0.tidyIndex = nil }
        }
        try table.partitioned?.changeCopies(change)
    }

    /// Runs a change that waits for sealed rows to be in files. Those are written at full speed meanwhile.
    func waitingForFiles(ofMerges: Bool = false, _ change: () throws(StoreError) -> Void)
        throws(StoreError)
    {
        guard let files else { return try change() }
        if !files.hasThreads { try files.jobs.runAwaited(merges: ofMerges) }
        try files.throttle.suspended(change)
    }

    /// Hands over the jobs that changes have made, and notes whether the table can still be used.
    private func handOverJobs(of table: Table) {
        guard let files else { return }
        let jobs = table.store.takeJobs()
        if !jobs.isEmpty {
            let isWanted: Bool = table.options.compression == .auto
            for job in jobs {
                // Any member may have to fetch the files.
                job.compress(if: { [features] in isWanted && features.contains(.streamTables) })
                job.build(table.indexes.columns, of: table.schema)
            }
            files.jobs.run(jobs, of: table.name, id: table.id)
            tablesWithJobs.withLock { $0[table.writeID] = table }
        }
        if let failure = table.store.failure { fail(failure) }
    }

    /// Reads rows from the files that are there by now.
    func placeFiles() {
        let tables = tablesWithJobs.withLock { $0 }
        if tables.isEmpty { return }
        for (id, table) in tables.sorted(by: { $0.key < $1.key }) {
            table.store.placeFiles()
            catalog.changes.note(table)
            if !table.store.hasOpenJobs { tablesWithJobs.withLock { $0[id] = nil } }
            if let failure = table.store.failure { fail(failure) }
        }
    }

    /// Records that a table continues as another one with the same store.
    func rename(_ table: Table, to renamed: Table) {
        tablesWithJobs.withLock { if $0[table.writeID] != nil { $0[table.writeID] = renamed } }
    }

    /// Records that a successor has taken over a table's rows and jobs.
    func replace(_ table: Table, with successor: Table) {
        let hasJobs: Bool = successor.store.hasOpenJobs
        tablesWithJobs.withLock { tables in
            tables[table.writeID] = nil
            if hasJobs { tables[successor.writeID] = successor }
        }
    }

    /// Stops accounting for a table that has left the catalog.
    func release(_ table: Table) {
        memtables.withLock { $0.add(-table.store.changes.memoryByteCount, of: table) }
        tablesWithJobs.withLock { $0[table.writeID] = nil }
        // A shard that only this table lacked is complete now, but not in the last snapshot.
        let missing: ShardSet = table.store.capture().missingShards
        distribution.update { $0.unsecured.formUnion(missing.subtracting($0.skipped)) }
    }

    /// Begins again with the tables of a restored snapshot, which are in the catalog.
    func restart(memtableScale: MemtableScale) {
        tablesWithJobs.withLock { $0 = [:] }
        storageFailure.withLock { $0 = nil }
        failedTables.reset()
        let tables = catalog.current.sortedByID
        var usage: MemtableUsage = MemtableUsage()
        usage.scale = memtableScale
        for table in tables { usage.add(table.store.changes.memoryByteCount, of: table) }
        memtables.withLock { $0 = usage }
        for table in tables { handOverJobs(of: table) }
        files?.expect(nil)
    }

    // MARK: Maintenance

    /// Does what is due once a second, and returns whether a snapshot would free files.
    ///
    /// - Parameter index: the last applied entry.
    func maintain(at index: RaftIndex, pins: PinRegistry, progress: ApplyProgress) -> Bool {
        guard let files else { return false }
        let hasJobs = !tablesWithJobs.withLock { $0.isEmpty }
        progress.betweenEntries { placeFiles() }
        let hasEndedPins = pins.releaseExpired()
        let namingCount: Int = files.namingCount
        let (count, isQuiet) = maintenance.withLock { maintenance in
            // A snapshot names its files when it is written, which may be long after a table of its capture was dropped.
            if hasJobs || maintenance.namingCount != namingCount { maintenance.tidyIndex = nil }
            if maintenance.namingCount != namingCount {
                (maintenance.obsoleteSince, maintenance.filesChangedAt) = (nil, maintenance.count)
            }
            maintenance.namingCount = namingCount
            let isQuiet =
                !hasJobs && maintenance.appliedIndex == index && maintenance.tidyIndex != index
            maintenance.appliedIndex = index
            maintenance.count += 1
            return (maintenance.count, isQuiet)
        }
        if files.jobs.failure.current != nil { cancelJobsOfDroppedTables(pins) }
        let added = memtables.withLock { $0.addedByteCount }
        let (fileCount, rowCount, version, unsealed): (Int, Int, Int, Int) = catalog.census {
            ($0.fileCount, $0.fileRowCount, $0.fileVersion, $0.unsealedByteCount)
        }
        memtables.withLock { $0.noteMeasurement(byteCount: unsealed, afterAdding: added) }
        let isBusy: Bool = hasJobs || files.directory.damagedFileCount > 0
        let tailByteCount = catalog.withLock {
            $0.journals.values.reduce(0) { $0 + $1.tail.byteCount }
        }
        let (buildsIndexes, listsFiles): (Bool, Bool) = maintenance.withLock { maintenance in
            maintenance.tailByteCount = tailByteCount
            if count % Maintenance.removalInterval == 0 {
                maintenance.livenessByteCount = rowCount / 8
            }
            if isBusy || maintenance.fileVersion != version || maintenance.obsoleteSince != nil {
                (maintenance.fileVersion, maintenance.filesChangedAt) = (version, count)
            }
            let stride: Int = maintenance.stride(fileCount: fileCount)
            return (count % stride == 0, count % (stride * Maintenance.removalInterval) == 0)
        }
        let isCheckDue = count % Maintenance.checkInterval == 0
        if isCheckDue { files.directory.releaseIdleChecksums() }
        if isCheckDue || isQuiet { files.confirmLookups() }
        // What fails is tried again the next time.
        if listsFiles {
            try? files.directory.restoreRemoved()
        }
        if hasEndedPins || listsFiles { files.removeUnused() }
        indexes?.maintain(listsFiles: listsFiles, builds: buildsIndexes)
        guard isQuiet || listsFiles else { return false }
        let obsoleteByteCount: Int = files.obsoleteByteCount(
            current: catalog.census(\.fileNames))
        let (isCovered, memtableByteCount) = (files.namedIndex == index, memtableByteCount)
        return maintenance.withLock { maintenance in
            guard obsoleteByteCount > 0 else {
                if isQuiet, !maintenance.isReleasing { maintenance.tidyIndex = index }
                (maintenance.obsoleteSince, maintenance.blockedIndex) = (nil, nil)
                return false
            }
            let since: Int = maintenance.obsoleteSince ?? count
            maintenance.obsoleteSince = since
            maintenance.blockedIndex = isQuiet && isCovered && count > since + 1 ? index : nil
            // While writes continue, a snapshot has to be worth the memtables that it writes.
            let patience: Int =
                obsoleteByteCount >= memtableByteCount / 2
                ? Maintenance.removalInterval : Maintenance.obsoleteTimeMax
            return isQuiet || count - since >= patience
        }
    }

    /// Has the tables release their dead files and rows: at each call while the node is idle, and less often under load.
    ///
    /// - Parameter index: the last applied entry.
    func releaseDeadRows(at index: RaftIndex) {
        let isDue: Bool = maintenance.withLock { maintenance in
            maintenance.appliedIndex == index
                ? maintenance.tidyIndex != index
                : maintenance.count % Maintenance.releaseInterval == 0
        }
        guard isDue, files != nil else { return }
        let tables: [Table] = catalog.changes.take(for: .deadRows, in: catalog).compactMap(\.table)
            .filter(\.store.holdsDeadRows)
        for table in tables {
            table.store.releaseDeadRows()
            catalog.changes.note(table)
        }
        maintenance.withLock { $0.isReleasing = !tables.isEmpty }
    }

    /// Notes that a file which no table has may lose its last reader at any time.
    func noteRetiredFiles() { maintenance.withLock { $0.filesChangedAt = $0.count } }

    /// Nil if all tables stay in memory.
    package var scrub: TableFileScrub? { files.map { TableFileScrub(in: $0.directory) } }

    /// Whether obsolete files stay because the newest snapshot is of the last entry. Any further entry allows the next one.
    func awaitsEntry(after index: RaftIndex) -> Bool {
        maintenance.withLock { $0.blockedIndex == index }
    }

    /// On a full disk, their files would use the space that the next snapshot needs.
    private func cancelJobsOfDroppedTables(_ pins: PinRegistry) {
        let catalogs = [catalog.current] + pins.catalogs
        files?.jobs.cancel { id in catalogs.allSatisfy { $0.byID[id] == nil } }
    }

    /// Gives up the stuck merges of dropped tables and copies, which would retain their damaged files. Only between entries.
    func cancelAbandonedMerges() {
        files?.jobs.cancelDamaged { job, id in
            let catalog: Catalog = catalog.current
            // A stale copy isn't in the capture, and a recovery may still adopt it.
            if let copies = catalog.byID[id]?.partitioned?.copies,
                (0..<copies.partitioning.shardCount).contains(where: {
                    copies.staleIndex(of: $0) != nil
                })
            {
                return false
            }
            let tables: [Table] = catalog.byID[id].map { [$0] } ?? catalog.sortedByID
            return !tables.contains { job.isAwaited(by: $0.store.capture()) }
        }
    }

    /// Treats a lost file that a journal's deferred rows need like one that their entry has read. Only between entries.
    func failUnwritableJournals() {
        guard let files else { return }
        for damage in files.jobs.journalingDamage
        where damage.file.map(files.directory.damaged.lost.contains) == true {
            fail(damage)
        }
    }

    // MARK: Monitoring

    /// The files of all tables, by the tables' names.
    package var tableFiles: [(table: String, file: StoredFileDescription)] {
        catalog.tables(\.stored).sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
            .flatMap { table in
                table.store.capture().files.map { (table: table.name, file: $0) }
            }
    }

    /// How far the index files of all tables are built.
    package var indexProgress: IndexFiles.Progress { indexes?.progress ?? IndexFiles.Progress() }

    /// What is written to files, what waits for it, and what was done last.
    package var compactions: [CompactionDescription] { files?.jobs.descriptions ?? [] }

    /// What keeps sealed rows from being written to files now, such as a full disk; nil if nothing does.
    package var filesFailure: StoreError? { files?.jobs.failure.current }

    /// The tables whose journals wait for disk space, sorted by name. Snapshots wait with them.
    package var tablesAwaitingJournalSpace: [String] {
        guard filesFailure?.code == .noSpace, let queued = files?.jobs.journalingTableIDs else {
            return []
        }
        return catalog.current.journals.filter { _, journal in
            journal.segments.contains { queued.contains($0.tableID) }
        }.map(\.key).sorted()
    }

    /// Calls `body` when files can't be written any more, with the reason, and with nil once they are again.
    package func onFilesFailure(_ body: @escaping @Sendable (StoreError?) -> Void) {
        files?.jobs.failure.observe(body)
    }

    /// Sums since the process started, and what waits now.
    package var load: StorageLoad {
        StorageLoad(
            counters: files?.directory.counters.current ?? StorageCounters.Values(),
            sealedByteCount: files?.jobs.sealedByteCount ?? 0,
            mergedByteCount: files?.jobs.mergedByteCount ?? 0,
            writePauses: files?.jobs.writePauses ?? .zero,
            damagedFileCount: max(
                (files?.directory.damagedFileCount ?? 0) - damageReporter.obsoleteFileCount, 0))
    }
}

/// What is known from one maintenance to the next.
private struct Maintenance: Sendable {
    /// In seconds, as maintenance comes once in each.
    static let removalInterval = 10
    static let checkInterval = 60
    static let releaseInterval: Int = 5
    static let obsoleteTimeMax: Int = 300

    var count = 0
    var appliedIndex: RaftIndex = 0
    /// The state whose files all are needed.
    var tidyIndex: RaftIndex?
    var namingCount: Int = 0
    /// Whether the last call of `releaseDeadRows` found work, so that the next one may find more.
    var isReleasing: Bool = false
    /// The count at which the newest snapshot was first seen to name obsolete files.
    var obsoleteSince: Int?
    /// See `awaitsEntry`.
    var blockedIndex: RaftIndex?
    /// About how many bytes a snapshot needs to record which rows of the files are live.
    var livenessByteCount = 0
    /// What closing the tails of all journals would write.
    var tailByteCount: Int = 0
    /// See `TableCensus.fileVersion`.
    var fileVersion: Int = 0
    /// The count at which files last came or went, or were about to.
    var filesChangedAt: Int = 0

    /// How many times less often the work is due that looks at every file. While no file comes or goes, that work finds only what
    /// others have done to the directory, and gets a fixed budget.
    func stride(fileCount: Int) -> Int {
        count - filesChangedAt <= Self.removalInterval ? 1 : fileCount / 256 + 1
    }
}

/// How much a database's storage has done, and has to do.
package struct StorageLoad: Sendable {
    package var counters: StorageCounters.Values
    /// Rows in memory that wait for their files.
    package var sealedByteCount: Int
    /// Files that wait to be merged.
    package var mergedByteCount: Int
    /// How long writers were held up, so that files keep up with them.
    package var writePauses: Duration
    /// Files that are damaged on this node's disk, and weren't replaced by another node's yet.
    package var damagedFileCount: Int
}
