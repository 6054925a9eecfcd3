internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
package import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import MarbleStore
internal import NIOConcurrencyHelpers
internal import NIOCore

extension DatabaseFlightService {
    package func doGet(
        _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws {
        try await answering {
            let request = try FlightRequest(json: ticket.bytes, subject: "the ticket")
            if isWitness, try await isAnsweredElsewhere(request) {
                return try await readAtLeader(ticket, writer)
            }
            // Changes go on for as long as the client wants.
            if case .changes = request { return try await answer(request, writer, context) }
            try await callLog.timing(ticket.bytes, context) {
                try await answer(request, writer, context)
            }
        }
    }

    private func answer(
        _ request: FlightRequest, _ writer: FlightWriter<FlightData>, _ context: FlightCallContext
    ) async throws {
        switch request {
        case .system(let request): try await write(request, to: writer)
        case .scan(let request):
            try await write(request, to: writer)
            reportRead(request, context)
        case .sql(let ticket): try await flightSQL.sql.run(ticket, to: writer, context: context)
        case .flightSQL(let command):
            try await flightSQL.read(command, to: writer, context: context)
        case .changes(let request): try await write(request, to: writer, context)
        case .backup(let index):
            try context.require(.admin, for: "a backup")
            try await write(stateAt: index, to: writer)
        }
    }

    /// A scan that has to look at no more batches is over in a moment.
    private static let shortBatchCountMax = 4

    private func write(_ request: ScanRequest, to writer: FlightWriter<FlightData>) async throws {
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
            try await waitUntilApplied(index)
            return try database.scan(request)
        }
        switch request.consistency {
        // A lease read is a linearizable one that needs no round trip; the round trip does no harm.
        case .linearizable, .lease:
            do throws(FlightError) { try await linearize() } catch {
                guard (error.cause as? RaftError)?.code == .unavailable else { throw error }
                throw FlightError(
                    error.code, "\(error.message), or read with consistency \"stale\"",
                    reason: error.reason, cause: error.cause)
            }
        case .stale:
            if let limit = request.stalenessMax { try await linearize(atMost: limit) }
        }
        if let index = request.index { try await waitUntilApplied(index) }
        return try database.scan(request)
    }

    private func write(_ request: SystemRequest, to writer: FlightWriter<FlightData>) async throws {
        let rows = try SystemFlightRows(service: self, request: request)
        try await writer.write(FlightData(schema: rows.schema))
        let rowCount = try await rows.write { try await writer.write(FlightData(batch: $0)) }
        let index = try raft().appliedIndex
        let summary = JSONWriter.object { writer in
            writer.member("index", index)
            writer.member("rows", rowCount)
            writer.member("rows_scanned", rowCount)
        }
        try await writer.write(FlightData(summary: summary, schema: rows.schema))
    }
}
