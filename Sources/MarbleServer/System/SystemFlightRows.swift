internal import Foundation
internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleMetrics
internal import MarbleSQL
internal import MarbleSQLService
internal import MarbleStore
internal import NIOCore

/// The components that system flights describe.
struct SystemFlightSources: Sendable {
    let router: LeaderRouter
    let observations: NodeObservations
    let statements: RunningStatements

    var database: Database { router.node.database }
}

/// Makes the rows of the system flights, batch after batch.
struct SystemFlightRows {
    let sources: SystemFlightSources
    let request: SystemRequest
    let positions: [Int]?
    /// Selects the rows that are about tables or statements.
    private let access: TableAccess

    init(sources: SystemFlightSources, request: SystemRequest, access: TableAccess)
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
        case .members: try await emit(members())
        case .metrics: try await emit(await metrics())
        case .tables: try await emit(tables())
        case .pins: try await emit(pins())
        case .shards: try await emit(sources.observations.shardReport().rows())
        case .sstables: try await emit(files())
        case .statements: try await emit(statements())
        case .compactions: try await emit(compactions())
        case .log:
            let status = try await sources.router.raft().status
            let start = max(request.from ?? 0, status.firstIndex)
            var names = LogTableNames(database: sources.database)
            // Looking back reads the whole log, which an archiver would pay for with every request.
            var hasLookedBack = start == status.firstIndex || schema.index(of: "table") == nil
            var log = InlinedLog(from: start, through: status.lastIndex, on: sources.router.node)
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

    private func statements() throws -> ArrowRecordBatch {
        var rows = ArrowRecordBatchBuilder(schema: request.flight.schema)
        for statement in sources.statements.summaries
        where access.isUnrestricted || statement.user?.exact == access.restrictedName?.exact {
            let values: [ArrowValue] = [
                .uint(statement.id), .text(statement.sql),
                statement.user.map { .text($0) } ?? .null,
                statement.client.map { .text($0) } ?? .null,
                .int(Int64(statement.started.timeIntervalSince1970 * 1000)),
                .double(statement.duration / .seconds(1)),
                .text(statement.isCancelled ? "cancelling" : "running"),
            ]
            for (column, value) in values.enumerated() { rows.columns[column].append(value) }
        }
        return try rows.makeBatch()
    }

    private func members() async throws -> ArrowRecordBatch {
        let status = try await sources.router.raft().status
        var builder = ArrowRecordBatchBuilder(schema: SystemFlight.members.schema)
        let columns = builder.columns
        for member in status.members {
            columns[0].append(member.nodeID)
            columns[1].append(member.endpoint)
            columns[2].append(member.kind.rawValue)
            columns[3].append(optional: member.matchIndex)
            columns[4].append(member.isHealthy)
            columns[5].append(optional: member.reason)
            columns[6].append(member.isWitness)
        }
        return builder.finish()
    }

    private func metrics() async -> ArrowRecordBatch {
        var builder = ArrowRecordBatchBuilder(schema: SystemFlight.metrics.schema)
        let columns = builder.columns
        for family in await sources.observations.metricFamilies(for: access) {
            for sample in family.samples {
                var labels = JSONWriter()
                sample.writeLabels(to: &labels)
                columns[0].append(family.name)
                columns[1].append(family.kind.rawValue)
                columns[2].append(String(buffer: labels.buffer))
                switch sample.value {
                case .number(let number):
                    columns[3].append(number)
                    columns[4].appendNull()
                    columns[5].appendNull()
                case .histogram(let buckets, let sum):
                    columns[3].appendNull()
                    columns[4].append(buckets.last?.count ?? 0)
                    columns[5].append(sum)
                }
            }
        }
        return builder.finish()
    }

    private func tables() async throws -> ArrowRecordBatch {
        try await sources.router.node.barrier.linearize()
        let tables = await ReadView(sources.router.node).descriptions(of: access.readableTables)
        var builder = ArrowRecordBatchBuilder(schema: SystemFlight.tables.schema)
        let columns = builder.columns
        for table in tables {
            columns[0].append(table.name)
            columns[1].append(
                optional: table.primaryKey.isEmpty
                    ? nil : table.primaryKey.joined(separator: ","))
            columns[2].append(UInt64(table.rowCount))
            columns[3].append(table.createdIndex)
            columns[4].append(optional: table.partitionColumns?.joined(separator: ","))
        }
        return builder.finish()
    }

    private func pins() -> ArrowRecordBatch {
        var builder = ArrowRecordBatchBuilder(schema: SystemFlight.pins.schema)
        let columns = builder.columns
        for pin in sources.database.pins.descriptions {
            columns[0].append(pin.index)
            columns[1].append("\(pin.purpose)")
            columns[2].append(pin.remainingTime / .seconds(1))
        }
        return builder.finish()
    }

    private func files() -> ArrowRecordBatch {
        var builder = ArrowRecordBatchBuilder(schema: SystemFlight.sstables.schema)
        let columns = builder.columns
        for (table, file) in sources.database.storage.tableFiles
        where access.allows(.reader, table: table) {
            columns[0].append(table)
            columns[1].append(file.name)
            columns[2].append(file.runID)
            columns[3].append(UInt32(file.level))
            columns[4].append(UInt64(file.rowCount))
            columns[5].append(UInt64(file.liveCount))
            columns[6].append(UInt64(file.byteCount))
        }
        return builder.finish()
    }

    private func compactions() -> ArrowRecordBatch {
        var builder = ArrowRecordBatchBuilder(schema: SystemFlight.compactions.schema)
        let columns = builder.columns
        for compaction in sources.database.storage.compactions
        where access.allows(.reader, table: compaction.table) {
            columns[0].append(compaction.table)
            columns[1].append(compaction.runID)
            columns[2].append(
                optional: compaction.mergedRunIDs.isEmpty
                    ? nil : compaction.mergedRunIDs.map(String.init).joined(separator: ","))
            columns[3].append(UInt64(compaction.byteCount))
            columns[4].append(compaction.state.rawValue)
            if let duration = compaction.duration {
                columns[5].append(duration / .seconds(1))
            } else {
                columns[5].appendNull()
            }
        }
        return builder.finish()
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
            columns[3].append(optional: names.name(for: row))
            columns[4].append(optional: row.summary?.rowCount)
            columns[5].append(UInt64(entry.payload.readableBytes))
            entry.payload.withUnsafeReadableBytes { columns[6].append(bytes: $0) }
        }
        return builder.finish()
    }
}

extension ArrowColumnBuilder {
    fileprivate func append(optional text: String?) {
        if let text { append(text) } else { appendNull() }
    }

    fileprivate func append(optional number: (some BinaryInteger)?) {
        if let number { append(number) } else { appendNull() }
    }
}
