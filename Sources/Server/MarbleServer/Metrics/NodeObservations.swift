internal import Foundation
internal import MarbleArrow
internal import MarbleCluster
internal import MarbleConnector
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleMetrics
internal import MarbleRaft
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import MarbleStore
internal import NIOPosix

/// Measures the metrics that are computed only when they are requested.
struct NodeObservations: Sendable {
    let database: Database
    let router: LeaderRouter
    let readiness: NodeReadiness
    let metrics: MetricsRegistry
    let backups: BackupMonitor
    let tableReads: ScanService
    let statements: RunningStatements
    let sql: SQLResources
    let settings: LiveSettings
    let stalledReads: StalledReads
    let scrubber: Scrubber
    let views: ViewService
    let activity: ClusterActivity
    let peers: PeerSurvey = PeerSurvey()
    /// Queries the nodes that `peers` spares, because their reports lack their memory.
    private let reportingPeers: PeerSurvey = PeerSurvey()

    /// Only so many tables, the largest, have series of their own: users decide how many tables there are.
    private static let observedTableCountMax = 100

    /// All metrics of the node, including those that are only measured when somebody asks for them.
    ///
    /// - Parameter access: selects the tables that have series; nil for all.
    func metricFamilies(for access: TableAccess? = nil) async -> [MetricFamily] {
        let families = await allFamilies(for: access)
        guard let access, !access.isUnrestricted else { return families }
        return families.map { family in
            var family = family
            family.samples.removeAll { sample in
                sample.labels.contains {
                    $0.name == "table" && !access.allows(.reader, table: $0.value)
                }
            }
            return family
        }
    }

    private func allFamilies(for access: TableAccess?) async -> [MetricFamily] {
        // Most measurements would wait for the disk, and hide the reason behind a timeout.
        guard !isHung else {
            return metrics.families(adding: (try? await shardReport())?.observations ?? [])
        }
        let directory = router.configuration.dataDirectory
        let ofSystem = try? await NIOThreadPool.singleton.runIfActive { [backups] in
            Self.observeSystem(dataDirectory: directory) + backups.observations()
        }
        let shards = try? await shardReport()
        let ofViews: [MetricObservation] =
            ViewObservations.of(viewStatuses(for: access))
            + ViewObservations.of(shardCounts: views.shardCounts)
        let ofConnectors: [MetricObservation] =
            ConnectorObservations.of(sourceReports(for: access))
            + ConnectorObservations.of(sinkReports(for: access))
        let paths = (try? router.raft())?.transport.paths.flatMap(\.observations) ?? []
        let ofNode: [MetricObservation] = (ofSystem ?? []) + MemoryObservations.of(sql.account)
        return metrics.families(
            adding: ofNode + observeTables(access?.readableTables ?? database.tables)
                + observeStorage() + paths + ofViews + ofConnectors
                + (await observeGroup()) + (shards?.observations ?? []))
    }

    /// - Parameter access: selects the views; nil for all.
    func viewStatuses(for access: TableAccess?) -> [ViewStatus] {
        views.statuses.filter { access?.allows(.reader, table: $0.view.name) ?? true }
    }

    /// - Parameter access: selects the sources by the names of their status positions; nil for all.
    func sourceReports(for access: TableAccess?, role: ConnectorRole = .source) -> [SourceReport] {
        let now: Date = Date()
        var reports = database.catalog.positions.sorted.compactMap {
            SourceReport($0, role: role, now: now)
        }
        for connector in database.catalog.connectors where connector.isSource == (role == .source) {
            let known = reports.firstIndex { $0.name.exact == connector.name.exact }.map {
                reports.remove(at: $0)
            }
            reports.append(SourceReport(connector, reported: known, now: now))
        }
        return reports.filter {
            access?.allows(.reader, table: $0.name + role.statusSuffix) ?? true
        }
        .sorted {
            ($0.name + role.statusSuffix).utf8.lexicographicallyPrecedes(
                ($1.name + role.statusSuffix).utf8)
        }
    }

    /// The sinks that have a hold or a status, by name.
    ///
    /// - Parameter access: selects the sinks by the names of both; nil for all.
    func sinkReports(for access: TableAccess?) -> [SinkReport] {
        func isReadable(_ name: String) -> Bool { access?.allows(.reader, table: name) ?? true }
        let (holds, commands) = (
            database.catalog.holdStatuses, sourceReports(for: nil, role: .sink)
        )
        var unheld = Dictionary(uniqueKeysWithValues: commands.map { ($0.name.exact, $0) })
        let now = CommitTime.now
        let failedViews = database.catalog.failedViews
        var reports = holds.map {
            SinkReport(
                name: $0.hold.name, table: isReadable($0.hold.table) ? $0.hold.table : nil,
                held: $0,
                command: unheld.removeValue(forKey: $0.hold.name.exact), now: now,
                stoppedView: database.catalog.viewFailure(
                    behind: $0.hold.table, among: failedViews))
        }
        reports += unheld.values.map {
            SinkReport(name: $0.name, table: nil, held: nil, command: $0, now: now)
        }
        return reports.filter {
            isReadable(ChangeHold.grantName(of: $0.name))
                && isReadable($0.name + ConnectorRole.sink.statusSuffix)
        }.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    }

    private var isHung: Bool { router.node.condition.stall?.cause == .hungDisk }

    /// Calls no other node.
    func shardReport() async throws -> ShardReport {
        try await ShardReport(
            router, own: readiness.ownHealth, answers: peers.answers, isHung: isHung,
            settings: settings.read { $0 })
    }

    func surveyedReport() async throws -> ShardReport {
        await survey(patience: .seconds(1))
        return try await shardReport()
    }

    /// Adds the memory and disk of the nodes that only report to the leader. It doesn't wait, so the first call lacks them.
    func addUsage(to assessment: inout AssessmentReport) async {
        guard let state = try? PlacementState(router), state.isViewCurrent else { return }
        await reportingPeers.refresh(
            state.reachable.subtracting([state.nodeID]), router.peers, patience: .zero)
        let answers = reportingPeers.answers
        for (position, node) in assessment.nodes.enumerated() {
            if let usage = answers[node.nodeID]??.condition?.usage {
                assessment.nodes[position].condition?.usage = usage
            }
        }
    }

    /// Queries the other nodes, unless their reports are current.
    func survey(patience: Duration) async {
        guard let state = try? PlacementState(router) else { return }
        await peers.refresh(state.unreportedPeers, router.peers, patience: patience)
    }

    /// What the operating system says of the process and its disk. Blocking.
    private static func observeSystem(dataDirectory: String) -> [MetricObservation] {
        var observations = [MetricObservation("process_max_fds", Double(OpenFiles.limit))]
        observations.add("process_max_mappings", mappingCountMax)
        observations.add("process_open_fds", OpenFiles.count)
        observations.add("process_resident_memory_bytes", ProcessMemory.residentByteCount)
        let disk = try? DiskUse.disk(of: dataDirectory)
        observations.add("data_disk_bytes", disk?.byteCount)
        observations.add("data_disk_free_bytes", disk?.freeByteCount)
        for (label, name) in [
            ("log_bytes", "log"), ("snapshots_bytes", "snapshots"), ("table_files_bytes", "tables"),
        ] {
            observations.add(
                label, try? DiskUse.byteCount(ofFilesIn: FilePaths.join(dataDirectory, name)))
        }
        return observations
    }

    /// Linux's `vm.max_map_count`. Blocking.
    private static var mappingCountMax: Int? {
        guard let file = try? PosixFileSystem().open("/proc/sys/vm/max_map_count", .readOnly) else {
            return nil
        }
        var bytes = [UInt8](repeating: 0, count: 32)
        _ = try? bytes.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
        return Int(String(decoding: bytes.prefix { $0 >= UInt8(ascii: "0") }, as: UTF8.self))
    }

    private func observeTables(_ tables: [TableDescription]) -> [MetricObservation] {
        let largest = tables.sorted { ($1.byteCount, $0.name) < ($0.byteCount, $1.name) }
            .prefix(Self.observedTableCountMax)
        var observations: [MetricObservation] = [MetricObservation("tables", Double(tables.count))]
        for table in largest {
            observations.add("table_rows", table.rowCount, by: ("table", table.name))
            observations.add("table_bytes", table.byteCount, by: ("table", table.name))
        }
        return observations
    }

    private func observeStorage() -> [MetricObservation] {
        func counter(
            _ label: String, _ value: Double, _ dimensions: [(String, String)] = []
        ) -> MetricObservation {
            MetricObservation(label, value, dimensions: dimensions, isCounter: true)
        }
        let load = database.storage.load
        let reads = tableReads.rowCounts
        let stalls: StalledReads.Status = stalledReads.status
        var observations = [
            MetricObservation("table_sealed_bytes", Double(load.sealedByteCount)),
            MetricObservation(
                "table_memtable_scale",
                Double(database.storage.memtableScale.numerator) / Double(MemtableScale.denominator)
            ),
            MetricObservation("table_merging_bytes", Double(load.mergedByteCount)),
            MetricObservation("table_files_damaged", Double(load.damagedFileCount)),
            MetricObservation("table_files_pinned_bytes", Double(stalls.files.pinnedByteCount)),
            MetricObservation("table_files_held_bytes", Double(stalls.files.readByteCount)),
            MetricObservation("table_files_held_seconds", stalls.files.readAge / .seconds(1)),
            MetricObservation("reads_stalled", Double(stalls.stalledCount)),
            counter("reads_stalled_cancelled", Double(stalls.cancelledCount)),
            counter("table_written_bytes", Double(load.counters.writtenByteCount)),
            counter("table_write_pause_seconds", load.writePauses / .seconds(1)),
            counter("read_rows_scanned", Double(reads.scannedCount)),
            counter("read_rows_returned", Double(reads.returnedCount)),
            MetricObservation("change_subscriptions", Double(database.changes.subscriptionCount)),
            MetricObservation("sql_statements_running", Double(statements.count)),
        ]
        observations.add("expiry_suspended", database.catalog.isExpirySuspended ? 1 : 0)
        let indexes = database.storage.indexProgress
        observations += [
            MetricObservation("table_index_bytes", Double(indexes.byteCount)),
            MetricObservation("table_index_files_pending", Double(indexes.pendingCount)),
            counter("table_index_files_written", Double(load.counters.indexFileCount)),
            counter("table_index_skipped_batches", Double(load.counters.indexSkippedBatchCount)),
        ]
        let scrub: ScrubStatus = scrubber.status
        observations += [
            counter("scrub_passes", Double(scrub.passCount)),
            counter("scrub_bytes", Double(scrub.total.byteCount)),
            counter("scrub_damaged_files", Double(scrub.total.damagedCount)),
        ]
        let keys = load.counters
        for (result, count) in [
            ("filtered", keys.keyCount - keys.passedKeyCount),
            ("missed", keys.passedKeyCount - keys.foundKeyCount), ("found", keys.foundKeyCount),
        ] {
            observations.append(counter("table_key_lookups", Double(count), [("result", result)]))
        }
        let files = database.storage.tableFiles.map(\.file)
        for (level, files) in Dictionary(grouping: files, by: \.level) {
            let level: (String, String) = ("level", String(level))
            let deadCount: Int = files.reduce(0) { $0 + $1.rowCount - $1.liveCount }
            observations.add("table_files", files.count, by: level)
            observations.add("table_file_rows", files.reduce(0) { $0 + $1.rowCount }, by: level)
            observations.add("table_file_dead_rows", deadCount, by: level)
        }
        return observations
    }

    private func observeGroup() async -> [MetricObservation] {
        guard let group = try? await router.raft().status else { return [] }
        let own = group.members.first { $0.nodeID == group.nodeID }
        var observations: [MetricObservation] = [
            ("raft_voter", own?.kind == .voter), ("raft_learner", own?.membership == .learner),
            ("raft_witness", router.isWitness),
        ].map { MetricObservation($0, $1 ? 1 : 0, dimensions: [("group", String(group.groupID))]) }
        // Only the leader knows how far the others are.
        guard group.role == .leader else { return observations }
        for member in group.members where member.nodeID != group.nodeID {
            // A new leader doesn't know the log of a member that has never answered it.
            guard member.isHealthy || member.matchIndex ?? 0 > 0 else { continue }
            let lag = group.lastIndex - min(member.matchIndex ?? 0, group.lastIndex)
            observations.add("raft_peer_lag_entries", lag, by: ("peer", member.endpoint))
        }
        return observations
    }
}

extension [MetricObservation] {
    /// Adds a gauge, unless its value is unknown.
    mutating func add(
        _ label: String, _ value: (some BinaryInteger)?, by labels: (String, String)...
    ) {
        if let value { append(MetricObservation(label, Double(value), dimensions: labels)) }
    }
}
