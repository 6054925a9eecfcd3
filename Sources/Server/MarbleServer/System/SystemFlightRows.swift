internal import Foundation
internal import MarbleArrow
internal import MarbleCluster
internal import MarbleConnector
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleMetrics
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import MarbleStore
internal import NIOCore

/// Makes the rows of the system flights, batch after batch.
struct SystemFlightRows {
    let sources: NodeObservations
    let request: SystemRequest
    let positions: [Int]?
    /// Selects the rows that are about tables or statements.
    private let access: TableAccess

    init(sources: NodeObservations, request: SystemRequest, access: TableAccess)
        throws(FlightError)
    {
        self.access = access
        self.sources = sources
        self.request = request
        positions = try request.positions()
    }

    var schema: ArrowSchema {
        positions.map { request.flight.schema.select($0) } ?? request.flight.schema
    }

    /// Hands every batch to `body`; returns how many rows there were.
    func write(to body: (ArrowRecordBatch) async throws -> Void) async throws -> UInt64 {
        var remaining = request.limit ?? .max
        var rowCount: UInt64 = 0
        func emit(_ batch: ArrowRecordBatch) async throws {
            let count = Int(min(UInt64(batch.rowCount), remaining))
            guard count > 0 else { return }
            remaining -= UInt64(count)
            rowCount += UInt64(count)
            let rows = batch.slice(offset: 0, length: count)
            try await body(positions.map { rows.select($0) } ?? rows)
        }
        switch request.flight {
        case .activity: try await emit(activity())
        case .materializedViews: try await emit(materializedViews())
        case .members: try await emit(members())
        case .metrics: try await emit(await metrics())
        case .tables: try await emit(tables())
        case .pins: try await emit(pins())
        case .shards: try await emit(sources.shardReport().rows())
        case .sinks: try await emit(sinks())
        case .connectors: try await emit(connectors())
        case .sources: try await emit(ingestSources())
        case .sstables: try await emit(files())
        case .statements: try await emit(statements())
        case .transactions: try await emit(transactions())
        case .watermarks: try await emit(watermarks())
        case .compactions: try await emit(compactions())
        case .log:
            let status = try await sources.router.raft().status
            let start = max(request.from ?? 0, status.firstIndex)
            var names = LogTableNames(database: sources.database)
            // Looking back reads the whole log, which an archiver would pay for with every request.
            var hasLookedBack = start == status.firstIndex || schema.index(of: "table") == nil
            let end = min(request.through, status.lastIndex)
            var log = InlinedLog(from: start, through: end, on: sources.router.node)
            while remaining > 0, let entries = try await log.next(countMax: remaining) {
                let rows = names.rows(of: entries)
                if !hasLookedBack, rows.contains(where: names.isUnknown) {
                    hasLookedBack = true
                    try await learn(&names, from: status.firstIndex, to: start)
                }
                try await emit(Self.log(rows, names))
            }
        }
        return rowCount
    }

    /// Reads the entries before those that were asked for, to find the names of tables that have been
    /// dropped since.
    private func learn(
        _ names: inout LogTableNames, from first: UInt64, to end: UInt64
    ) async throws {
        var next = first
        while next < end {
            let entries = try await sources.router.raft().entries(
                from: next, byteCountMax: InlinedLog.byteCountMax)
            guard let last = entries.last else { break }
            // An entry with links is a write, which names no table.
            _ = names.rows(of: entries.filter { !$0.hasLinks })
            next = last.index + 1
        }
    }

    /// A batch of the flight with one row for each item. Nil stands for null.
    private func batch<Item>(of items: [Item], _ row: (Item) -> [ArrowValue?]) throws
        -> ArrowRecordBatch
    {
        var rows = ArrowRecordBatchBuilder(schema: request.flight.schema)
        for item in items {
            for (column, value) in zip(rows.columns, row(item)) {
                column.append(value ?? ArrowValue.null)
            }
        }
        return try rows.makeBatch()
    }

    private func activity() async throws -> ArrowRecordBatch {
        func text(_ value: String?) -> ArrowValue? { value.map(ArrowValue.text) }
        func integer(_ value: (some SignedInteger)?) -> ArrowValue? {
            value.map { .int(Int64($0)) }
        }
        return try batch(of: await sources.activity.rows(for: access)) {
            [
                integer($0.pid), .uint($0.node), text($0.kind.rawValue), text($0.state.rawValue),
                text($0.user), text($0.client), integer($0.port), text($0.application),
                integer($0.startedMilliseconds), $0.seconds.map(ArrowValue.double),
                $0.transactionSeconds.map(ArrowValue.double), integer($0.cursorCount),
                text($0.relation), text($0.sql), text($0.error),
            ]
        }
    }

    private func statements() throws -> ArrowRecordBatch {
        let visible = sources.statements.all.filter {
            access.isUnrestricted || $0.caller.user?.exact == access.restrictedName?.exact
        }
        return try batch(of: visible) {
            [
                .uint($0.id), .text($0.excerpt), $0.caller.user.map(ArrowValue.text),
                $0.caller.address?.ipAddress.map(ArrowValue.text),
                .int(Int64($0.started.timeIntervalSince1970 * 1000)),
                .seconds($0.start.duration(to: .now)),
                .text($0.isCancelled ? "cancelling" : "running"),
            ]
        }
    }

    private func transactions() throws -> ArrowRecordBatch {
        let visible = sources.sql.transactions.all.filter {
            access.isUnrestricted || $0.user?.exact == access.restrictedName?.exact
        }
        let now = ContinuousClock.now
        return try batch(of: visible) {
            [
                .uint($0.id), $0.user.map(ArrowValue.text),
                $0.address?.ipAddress.map(ArrowValue.text),
                .int(Int64($0.started.timeIntervalSince1970 * 1000)), .seconds(now - $0.begin),
                .seconds(now - $0.lastUse), $0.snapshotIndex.map(ArrowValue.uint),
                .count($0.changedByteCount),
            ]
        }
    }

    private func members() async throws -> ArrowRecordBatch {
        try batch(of: await sources.router.raft().status.members) {
            [
                .uint($0.nodeID), .text($0.endpoint), .text($0.kind.rawValue),
                $0.matchIndex.map(ArrowValue.uint), .bool($0.isHealthy),
                $0.reason.map(ArrowValue.text), .bool($0.isWitness),
            ]
        }
    }

    private func metrics() async throws -> ArrowRecordBatch {
        let families = await sources.metricFamilies(for: access)
        let samples = families.flatMap { family in family.samples.map { (family, $0) } }
        return try batch(of: samples) { family, sample in
            let labels: ByteBuffer = JSONWriter.object(sample.writeLabels)
            let names: [ArrowValue?] = [
                family.name, family.kind.rawValue, String(buffer: labels),
            ].map(ArrowValue.text)
            switch sample.value {
            case .number(let number): return names + [.double(number), nil, nil]
            case .histogram(let buckets, let sum):
                return names + [nil, .count(buckets.last?.count ?? 0), .double(sum)]
            }
        }
    }

    private func tables() async throws -> ArrowRecordBatch {
        try await sources.router.node.barrier.linearize()
        let tables = await ReadView(sources.router.node).counts(of: access.readableTables)
        return try batch(of: tables.map(\.table)) {
            [
                .text($0.name), .joining($0.primaryKey), .count($0.rowCount),
                .uint($0.createdIndex),
                $0.partitionColumns.map { .text($0.joined(separator: ",")) },
            ]
        }
    }

    private func materializedViews() async throws -> ArrowRecordBatch {
        try await sources.router.node.barrier.linearize()
        var keys = ViewKeys(sources.database.catalog)
        let statuses = sources.viewStatuses(for: access)
        let sizes = await ReadView(sources.router.node).storedSizes(
            of: schema.index(of: "stored_bytes") == nil ? [] : statuses.flatMap(\.view.ownTables))
        return try batch(of: statuses) { status in
            let view: MaterializedView = status.view
            let position: ViewProgress.Position = status.progress.position
            let report: ViewProgress.Report? = status.progress.report
            let error: String? = status.error.map { access.shown(error: $0, of: view) }
            let summary = keys.summary(of: view)
            let version = summary.planVersion.map { ArrowValue.uint(UInt64($0)) }
            // The range has values of source rows, which the view may filter out.
            let readsSources = view.sources.allSatisfy { access.allows(.reader, table: $0.table) }
            let late = readsSources ? status.lateRows : nil
            let (start, end) = (
                late.map { ArrowValue.int($0.start) }, late.map { ArrowValue.int($0.end) }
            )
            let closed =
                readsSources && position.windows?.hasClosed == true
                ? position.windows?.closedMicroseconds : nil
            let key = summary.key.map { ArrowValue.text($0.joined(separator: ",")) }
            let refreshed = position.microseconds > 0 ? ArrowValue.int(position.microseconds) : nil
            let elapsed = position.elapsedMicroseconds.map { ArrowValue.seconds(.microseconds($0)) }
            let parts = view.ownTables.compactMap { sizes[$0]?.byteCount }
            let stored =
                parts.count == view.ownTables.count ? ArrowValue.count(parts.reduce(0, +)) : nil
            return [
                .text(view.name), .text(status.state.rawValue), .uint(position.baseIndex),
                .double(status.lagSeconds), .text(view.isIncremental ? "incremental" : "full"),
                .text(summary.strategy), .seconds(view.interval),
                .uint(report?.node ?? position.node),
                .uint(status.examinedRowCount), .uint(position.refreshCount),
                .uint(position.buildCount), .uint(position.ignoredChangeCount),
                error.map(ArrowValue.text), .text(view.sources.map(\.table).joined(separator: ",")),
                .text(StoredQuery.shown(of: view, in: sources.database.catalog)), key,
                position.clockMicroseconds.map(ArrowValue.int),
                version, start, end, refreshed, elapsed, stored, closed.map(ArrowValue.int),
                (readsSources ? status.streams?.slowest : nil).map(ArrowValue.text),
            ]
        }
    }

    private func watermarks() async throws -> ArrowRecordBatch {
        try await sources.router.node.barrier.linearize()
        return try batch(
            of: sources.database.catalog.watermarkStatuses { access.allows(.reader, table: $0) },
            WatermarkRows.values)
    }

    private func ingestSources() async throws -> ArrowRecordBatch {
        try await sources.router.node.barrier.linearize()
        return try batch(of: sources.sourceReports(for: access)) { report in
            let status: ConnectorStatus = report.status
            return [
                .text(report.name), .text(status.kind), .text(report.state.rawValue),
                status.position.map(ArrowValue.text), status.lagSeconds.map(ArrowValue.double),
                status.backlog.map(ArrowValue.uint), .uint(status.rows), .uint(status.rejectedRows),
                status.error.map(ArrowValue.text), .int(status.reportedMilliseconds),
                .uint(UInt64(report.problems.count(of: .stoppedTable))),
                report.problems.text.map(ArrowValue.text),
            ]
        }
    }

    private func connectors() async throws -> ArrowRecordBatch {
        try await sources.router.node.barrier.linearize()
        let catalog = sources.database.catalog
        return try batch(of: access.nameUnlessAdministrator == nil ? catalog.connectors : []) {
            ConnectorRows.values(of: $0, in: catalog)
        }
    }

    private func sinks() async throws -> ArrowRecordBatch {
        try await sources.router.node.barrier.linearize()
        return try batch(of: sources.sinkReports(for: access)) { report in
            let status = report.command?.status
            let problems = report.problems.map { "\($0.message); \($0.remedy)" }
            return [
                .text(report.name), (status?.kind).map(ArrowValue.text),
                report.table.map(ArrowValue.text),
                .text(report.state.rawValue), report.position.map(ArrowValue.uint),
                report.lagSeconds.map(ArrowValue.double),
                report.retainedByteCount.map(ArrowValue.uint),
                report.byteCountMax.map(ArrowValue.uint), (status?.rows).map(ArrowValue.uint),
                status?.error.map(ArrowValue.text),
                (status?.reportedMilliseconds).map(ArrowValue.int),
                problems.isEmpty ? nil : .text(problems.joined(separator: "\n")),
            ]
        }
    }

    private func pins() throws -> ArrowRecordBatch {
        try batch(of: sources.database.pins.descriptions) {
            [.uint($0.index), .text("\($0.purpose)"), .seconds($0.remainingTime)]
        }
    }

    private func files() throws -> ArrowRecordBatch {
        let files = sources.database.storage.tableFiles
        return try batch(of: files.filter { access.allows(.reader, table: $0.0) }) { table, file in
            [
                .text(table), .text(file.name), .uint(file.runID), .count(file.level),
                .count(file.rowCount), .count(file.liveCount), .count(file.byteCount),
            ]
        }
    }

    private func compactions() throws -> ArrowRecordBatch {
        let compactions = sources.database.storage.compactions
        return try batch(of: compactions.filter { access.allows(.reader, table: $0.table) }) {
            [
                .text($0.table), .uint($0.runID), .joining($0.mergedRunIDs.map(\.description)),
                .count($0.byteCount), .text($0.state.rawValue), $0.duration.map(ArrowValue.seconds),
            ]
        }
    }

    private static func log(
        _ rows: [LogTableNames.Row], _ names: LogTableNames
    ) -> ArrowRecordBatch {
        var builder = ArrowRecordBatchBuilder(
            schema: SystemFlight.log.schema, expectedRowCount: rows.count)
        let columns = builder.columns
        for row in rows {
            let entry = row.entry
            columns[0].append(entry.index)
            columns[1].append(entry.term)
            columns[2].append(row.summary?.operation ?? "noop")
            columns[3].append(names.name(for: row).map(ArrowValue.text) ?? .null)
            columns[4].append(row.summary.map { ArrowValue.int(Int64($0.rowCount)) } ?? .null)
            columns[5].append(UInt64(entry.payload.readableBytes))
            entry.payload.withUnsafeReadableBytes { columns[6].append(bytes: $0) }
        }
        return builder.finish()
    }
}

extension ArrowValue {
    fileprivate static func count(_ count: some BinaryInteger) -> Self { .uint(UInt64(count)) }
    static func seconds(_ time: Duration) -> Self { .double(time / .seconds(1)) }
    fileprivate static func joining(_ texts: [String]) -> Self {
        texts.isEmpty ? .null : .text(texts.joined(separator: ","))
    }
}
