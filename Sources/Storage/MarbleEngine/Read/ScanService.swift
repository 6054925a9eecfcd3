internal import MarbleArrow
package import MarbleDB
internal import MarbleReplication
internal import MarbleStore
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Scans tables for clients, with the consistency that they request.
package final class ScanService: Sendable {
    private let database: Database
    private let barrier: ReadBarrier
    private let cluster: ReadView
    private let readRows = NIOLockedValueBox((scannedCount: 0, returnedCount: 0))

    init(_ cluster: ReadView) {
        (database, barrier) = (cluster.database, cluster.barrier)
        self.cluster = cluster
    }

    /// How many rows all scans have examined and returned.
    package var rowCounts: (scannedCount: Int, returnedCount: Int) {
        readRows.withLockedValue { $0 }
    }

    /// A scan that has to look at no more batches is over in a moment.
    private static let shortBatchCountMax = 4

    /// Answers a request, with the help of other nodes if this node lacks shards.
    ///
    /// - Parameter mayPassOn: whether another node may answer all of it.
    package func write(_ request: ScanRequest, to sink: any MessageSink, mayPassOn: Bool = true)
        async throws
    {
        var route = ScanRouter(request, cluster)
        if mayPassOn, database.isDistributed, database.catalog.isPartitioned(table: request.table),
            try await route.forward(to: sink)
        {
            return
        }
        do {
            try await wait(for: request)
            try await write(route.start(), request, to: sink)
        } catch let error as DatabaseError where error.reason == .pinNotFound && mayPassOn {
            guard database.isDistributed, try await route.delegate(to: sink) else { throw error }
        }
    }

    /// Answers a request from this node's shards. Throws the reason `shardUnavailable` if it needs others.
    func writeLocal(_ request: ScanRequest, to sink: any MessageSink) async throws {
        try await wait(for: request)
        try await write(.local(database.scan(request)), request, to: sink)
    }

    /// - Parameter isForClient: false if another node combines the rows, and counts those that it returns.
    func write(
        _ scan: ScanRouter.Scan, _ request: ScanRequest, to sink: any MessageSink,
        isForClient: Bool = true
    ) async throws {
        let (schema, index): (ArrowSchema, UInt64) = scan.head
        var isShort: Bool = false
        if case .local(let scan) = scan {
            isShort = request.isExplained || scan.extent.batchCount <= Self.shortBatchCountMax
        }
        let memory = ScanMemory(scan, request.isExplained ? nil : sink.allowance)
        if memory.mustWait { try await memory.wait() }
        try await sink.write(StreamMessage(schema: schema.forRows), isFollowed: isShort)
        var rowCount: Int = 0
        while !request.isExplained, let batch = try await scan.next() {
            rowCount += batch.rowCount
            try memory.update()
            try await sink.write(StreamMessage(batch: batch), isFollowed: isShort)
        }
        let (summary, localRowsScanned): (ScanSummary, Int) =
            switch scan {
            case .local(let scan):
                (ScanSummary(scan, isExplained: request.isExplained), scan.rowsScanned)
            case .sharded(let scan): await scan.finish()
            }
        readRows.withLockedValue { reads in
            reads.scannedCount += localRowsScanned
            if isForClient { reads.returnedCount += rowCount }
        }
        let json: ByteBuffer = summary.json(index: index, rowCount: rowCount)
        try await sink.gather(StreamMessage(batch: .empty(schema), appMetadata: json))
    }

    /// Waits for the consistency that is asked for.
    private func wait(for request: ScanRequest) async throws {
        if let index = request.pinnedIndex { return try await barrier.waitUntilApplied(index) }
        switch request.consistency {
        // A lease read is a linearizable one that needs no round trip; the round trip does no harm.
        case .linearizable, .lease:
            do throws(EngineError) { try await barrier.linearize() } catch {
                guard (error.cause as? RaftError)?.code == .unavailable else { throw error }
                throw EngineError(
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
