internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleStore
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Scans tables for clients, with the consistency that they request.
final class TableReads: Sendable {
    private let database: Database
    private let barrier: ReadBarrier
    private let cluster: ClusterReads
    private let readRows = NIOLockedValueBox((scannedCount: 0, returnedCount: 0))

    init(_ cluster: ClusterReads) {
        (database, barrier) = (cluster.database, cluster.barrier)
        self.cluster = cluster
    }

    /// How many rows all scans have examined and returned.
    var rowCounts: (scannedCount: Int, returnedCount: Int) { readRows.withLockedValue { $0 } }

    /// A scan that has to look at no more batches is over in a moment.
    private static let shortBatchCountMax = 4

    /// Answers a request, with the help of other nodes if this node lacks shards.
    func write(_ request: ScanRequest, to writer: FlightWriter<FlightData>) async throws {
        var route = ScanRouter(request, cluster)
        if database.isDistributed, database.isPartitioned(table: request.table),
            try await route.forward(to: writer)
        {
            return
        }
        do { try await answer(request, by: &route, to: writer) } catch let error as DatabaseError {
            guard error.reason == .pinNotFound, database.isDistributed,
                try await route.delegate(to: writer)
            else { throw error }
        }
    }

    /// Answers a request that another node has passed on, through a cut if this node lacks shards.
    func writeAsGateway(_ request: ScanRequest, to writer: FlightWriter<FlightData>) async throws {
        var route = ScanRouter(request, cluster)
        try await answer(request, by: &route, to: writer)
    }

    private func answer(
        _ request: ScanRequest, by route: inout ScanRouter, to writer: FlightWriter<FlightData>
    ) async throws {
        try await wait(for: request)
        switch try await route.start() {
        case .local(let scan): try await write(scan, request, to: writer, isForClient: true)
        case .sharded(var scan):
            try await withHolderStatus { try await write(&scan, request, to: writer) }
        }
    }

    /// Answers a request from this node's shards. Throws the reason `shardUnavailable` if it needs others.
    func writeLocal(_ request: ScanRequest, to writer: FlightWriter<FlightData>) async throws {
        try await wait(for: request)
        try await write(database.scan(request), request, to: writer, isForClient: true)
    }

    /// - Parameter isForClient: false if another node combines the rows, and counts those that it returns.
    func write(
        _ scan: TableScan, _ request: ScanRequest, to writer: FlightWriter<FlightData>,
        isForClient: Bool
    ) async throws {
        let isShort = request.isExplained || scan.extent.batchCount <= Self.shortBatchCountMax
        try await writer.write(
            FlightData(schema: scan.schema.forRows), isFollowed: isShort)
        var rowCount = 0
        while !request.isExplained, let batch = try scan.next() {
            rowCount += batch.rowCount
            try await writer.write(FlightData(batch: batch), isFollowed: isShort)
        }
        count(scanned: scan.rowsScanned, returned: isForClient ? rowCount : 0)
        let summary = ScanSummary(scan, isExplained: request.isExplained)
            .json(index: scan.index, rowCount: rowCount)
        try await writer.gather(FlightData(summary: summary, schema: scan.schema))
    }

    private func write(
        _ scan: inout ShardedScan, _ request: ScanRequest, to writer: FlightWriter<FlightData>
    ) async throws {
        let schema = scan.plan.schema
        try await writer.write(FlightData(schema: schema.forRows))
        var rowCount = 0
        while !request.isExplained, let batch = try await scan.next() {
            rowCount += batch.rowCount
            try await writer.write(FlightData(batch: batch))
        }
        let (summary, localRowsScanned) = await scan.finish()
        count(scanned: localRowsScanned, returned: rowCount)
        let json = summary.json(index: scan.cut.index, rowCount: rowCount)
        try await writer.gather(FlightData(summary: json, schema: schema))
    }

    private func count(scanned: Int, returned: Int) {
        readRows.withLockedValue { reads in
            reads.scannedCount += scanned
            reads.returnedCount += returned
        }
    }

    /// Waits for the consistency that is asked for.
    private func wait(for request: ScanRequest) async throws {
        if let index = request.pinnedIndex { return try await barrier.waitUntilApplied(index) }
        switch request.consistency {
        // A lease read is a linearizable one that needs no round trip; the round trip does no harm.
        case .linearizable, .lease:
            do throws(FlightError) { try await barrier.linearize() } catch {
                guard (error.cause as? RaftError)?.code == .unavailable else { throw error }
                throw FlightError(
                    error.code, "\(error.message), or read with consistency \"stale\"",
                    reason: error.reason, cause: error.cause)
            }
        case .stale:
            if let limit = request.stalenessMax { try await barrier.linearize(atMost: limit) }
            // The client may know of a split that this node hasn't applied.
            if let count = request.shards?.shardCount, let own = database.shardLayout?.shardCount,
                count > own
            {
                try await barrier.linearize()
            }
        }
        if let index = request.index { try await barrier.waitUntilApplied(index) }
    }
}
