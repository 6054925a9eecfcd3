internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleStore
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Scans tables for clients, with the consistency that they request.
final class TableReads: Sendable {
    private let database: Database
    private let barrier: ReadBarrier
    private let readRows = NIOLockedValueBox((scannedCount: 0, returnedCount: 0))

    init(_ database: Database, barrier: ReadBarrier) {
        self.database = database
        self.barrier = barrier
    }

    /// How many rows all scans have examined and returned.
    var rowCounts: (scannedCount: Int, returnedCount: Int) { readRows.withLockedValue { $0 } }

    /// A scan that has to look at no more batches is over in a moment.
    private static let shortBatchCountMax = 4

    func write(_ request: ScanRequest, to writer: FlightWriter<FlightData>) async throws {
        let scan = try await scan(request)
        let isShort = request.isExplained || scan.extent.batchCount <= Self.shortBatchCountMax
        try await writer.write(
            FlightData(schema: scan.schema.withoutPandasRangeLabels), isFollowed: isShort)
        var rowCount: UInt64 = 0
        while !request.isExplained, let batch = try scan.next() {
            rowCount += UInt64(batch.rowCount)
            try await writer.write(FlightData(batch: batch), isFollowed: isShort)
        }
        readRows.withLockedValue { reads in
            reads.scannedCount += scan.rowsScanned
            reads.returnedCount += Int(rowCount)
        }
        let extent = request.isExplained ? scan.extent : scan.extentSoFar
        let summary = JSONWriter.object { writer in
            writer.member("index", scan.index)
            writer.member("rows", rowCount)
            writer.member("rows_scanned", request.isExplained ? extent.rowCount : scan.rowsScanned)
            writer.member("bytes", extent.byteCount)
            writer.member("batches", extent.batchCount)
            writer.member("batches_skipped", extent.skippedBatchCount)
            writer.member("files", extent.fileCount)
            writer.member("files_skipped", extent.skippedFileCount)
        }
        try await writer.gather(FlightData(summary: summary, schema: scan.schema))
    }

    /// Waits for the consistency that is asked for, then captures the table.
    private func scan(_ request: ScanRequest) async throws -> TableScan {
        if let index = request.pinnedIndex {
            try await barrier.waitUntilApplied(index)
            return try database.scan(request)
        }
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
        }
        if let index = request.index { try await barrier.waitUntilApplied(index) }
        return try database.scan(request)
    }
}
