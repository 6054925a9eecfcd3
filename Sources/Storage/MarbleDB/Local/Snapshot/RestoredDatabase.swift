package import MarbleEnvironment
import MarbleReplication
import MarbleStore

/// The database in a data directory that a restore has filled, before a node has started with it. All calls block.
package final class RestoredDatabase {
    /// What the periods of one table remove as soon as a node runs.
    package struct TableExpiry: Sendable, Equatable {
        package let table: String
        /// The option `retention`, as the user wrote it; nil if rows don't expire.
        package let retention: String?
        package let rowCount: Int
        package let expiredRowCount: Int
        /// Whether stored changes are older than the option `keep_changes`.
        package let hasExpiredChanges: Bool
    }

    package let database: Database
    private let snapshots: SnapshotStore
    private let name: SnapshotStore.Name

    /// - Parameter files: the table files that were not copied. Their tables can't be read.
    package init(
        dataDirectory: String, omitting files: Set<String> = [], _ fileSystem: any FileSystem
    ) throws {
        let snapshots = try SnapshotStore(
            fileSystem: fileSystem, directory: FilePaths.join(dataDirectory, "snapshots"))
        guard let name = try snapshots.current() else {
            throw DatabaseError(
                .notFound, "\(dataDirectory) has no snapshot; run marble restore again")
        }
        // Without threads, it changes no file unless a snapshot is written.
        let database = Database(
            configuration: DatabaseConfiguration(), fileSystem: fileSystem,
            directory: FilePaths.join(dataDirectory, "tables"), hasThreads: false)
        do {
            try database.state.restore(
                from: snapshots.source(name), index: name.index, omitting: files)
        } catch {
            database.close()
            throw error
        }
        self.database = database
        self.snapshots = snapshots
        self.name = name
    }

    package func close() { database.close() }

    /// True also if the backup was taken during a suspension.
    package var isExpirySuspended: Bool { database.catalog.isExpirySuspended }

    /// The tables that have a retention period or expired changes, by name.
    ///
    /// It reads a retention column only where the statistics of its files are inconclusive.
    ///
    /// - Parameter only: the stored name of the only table to examine.
    package func expiries(at time: CommitTime, of only: String? = nil) throws -> [TableExpiry] {
        let catalog: Catalog = database.catalog.current
        var expiries: [TableExpiry] = []
        for table in catalog.sortedByName
        where !StagingTable.isName(table.name) && !QualifiedName.isTemporary(table.name) {
            guard table.name == only ?? table.name else { continue }
            var hasExpiredChanges: Bool = false
            if let period = table.options.keepChanges,
                let oldest = catalog.journals[table.name]?.spans.first
            {
                hasExpiredChanges = time.duration(since: oldest.lastTime) > period
            }
            guard table.options.retention != nil || hasExpiredChanges else { continue }
            let rows: TableCapture = table.store.capture()
            var expiredRowCount: Int = 0
            if let expiry = table.options.retention?.expiry(at: time, in: table.schema) {
                expiredRowCount = try rows.count(expiry)
            }
            expiries.append(
                TableExpiry(
                    table: table.name, retention: table.options.texts[.retention],
                    rowCount: rows.rowCount, expiredRowCount: expiredRowCount,
                    hasExpiredChanges: hasExpiredChanges))
        }
        return expiries
    }

    /// Replaces the snapshot by one in which expiry is suspended. No log exists yet, so the state can change without an entry.
    package func suspendExpiry() throws {
        guard !isExpirySuspended else { return }
        let index: UInt64 = name.index
        database.catalog.withLock { $0.positions.apply([ExpirySuspension.begin], at: index) }
        try save()
    }

    /// Pauses the declared sources and sinks, which would otherwise take the slots and destinations of the original cluster. Returns them.
    ///
    /// Those that were being dropped still are, but only from the restored cluster.
    package func pauseConnectors() throws -> [ConnectorDefinition] {
        let all = database.catalog.connectors
        guard !all.isEmpty else { return [] }
        database.catalog.withLock { catalog in
            for var connector in all {
                connector.abandonTrial(because: "the cluster was restored")
                connector.restart(
                    [.failed, .dropping].contains(connector.phase) ? connector.phase : .starting)
                (connector.isPaused, connector.isRestored, connector.node) = (true, true, nil)
                // The record of a former target belongs to the original cluster too.
                connector.formerOptions = nil
                catalog.objects.add(connector.object)
            }
        }
        try save()
        return all.filter { $0.phase != .dropping }
    }

    private func save() throws {
        var capture = try database.state.capture()
        capture.patience = .untilFailure
        try snapshots.write(name, capture)
    }
}
