internal import Foundation
internal import MarbleCluster
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleMetrics
internal import NIOConcurrencyHelpers
internal import NIOCore
internal import NIOPosix

/// Takes the reports of `marble backup` and `marble archive`: it retains the log for archivers, and provides the metrics of both.
final class BackupMonitor: Sendable {
    private struct State {
        var leases = ArchiveLeases()
        /// Ends the retention when the last archiver has stopped reporting.
        var expiry: Task<Void, Never>?
    }

    private let state = NIOLockedValueBox(State())
    /// Contains the Unix time of the last backup, so that a restart doesn't hide an overdue backup.
    private let recordPath: String
    private let recording = NIOLock()

    private static let nameByteCountMax = 255

    init(dataDirectory: String) { recordPath = FilePaths.join(dataDirectory, "last-backup") }

    deinit { state.withLockedValue { $0.expiry?.cancel() } }

    /// `retain_log`: `{"archive", "location", "index", "lag_seconds", "missing_entries"}` → `{"first_index", "commit_index"}`.
    func retainLog(
        _ reader: JSONObjectReader, of raft: RaftServer, byteCountMax: Int
    ) async throws -> ByteBuffer {
        var reader = reader
        let id = try reader.requiredString("archive")
        let location = try reader.string("location") ?? id
        let index = try reader.count("index")
        let lag = try reader.count("lag_seconds") ?? 0
        let missingCount = try reader.count("missing_entries") ?? 0
        try reader.finish()
        guard let index else { throw reader.missing("index") }
        guard max(id.utf8.count, location.utf8.count) <= Self.nameByteCountMax else {
            throw FlightError(
                .invalidArgument,
                "\"archive\" and \"location\" can have at most \(Self.nameByteCountMax) bytes")
        }
        let report = ArchiveLeases.Report(
            location: location, index: RaftIndex(index), lag: .seconds(lag),
            missingCount: UInt64(missingCount), time: .now)
        try state.withLockedValue { state in
            guard state.leases.renew(id, with: report) else {
                throw FlightError(
                    .resourceExhausted,
                    "too many log archives (limit \(ArchiveLeases.countMax)); stop one and wait five minutes"
                )
            }
            Self.apply(state.leases, to: raft, byteCountMax: byteCountMax)
            state.expiry?.cancel()
            state.expiry = Task { [weak self, weak raft] in
                guard (try? await Task.sleep(for: ArchiveLeases.duration)) != nil, let raft else {
                    return
                }
                self?.state.withLockedValue {
                    Self.apply($0.leases, to: raft, byteCountMax: byteCountMax)
                }
            }
        }
        let status = try await raft.status
        return JSONWriter.object { writer in
            writer.member("first_index", status.firstIndex)
            writer.member("commit_index", status.commitIndex)
        }
    }

    private static func apply(_ leases: ArchiveLeases, to raft: RaftServer, byteCountMax: Int) {
        raft.retainLog(
            leases.retainedIndex(now: .now).map {
                RaftLogRetention(firstIndex: $0, byteCountMax: UInt64(byteCountMax))
            })
    }

    /// `record_backup`: `{}` → `{"time"}`.
    func recordBackup(_ reader: JSONObjectReader) async throws -> ByteBuffer {
        try reader.finish()
        let time = Date()
        let text = "\(Int64(time.timeIntervalSince1970))\n"
        try await NIOThreadPool.singleton.runIfActive { [self] in
            try recording.withLock {
                try PosixFileSystem().writeFileAtomically(recordPath, Array(text.utf8))
            }
        }
        return JSONWriter.object { $0.member("time", time.formatted(.iso8601)) }
    }

    /// Blocks.
    func observations() -> [MetricObservation] {
        var observations: [MetricObservation] = []
        if let bytes = try? PosixFileSystem().readAll(recordPath, byteCountMax: 64),
            let time = Double(String(decoding: bytes.dropLast(), as: UTF8.self))
        {
            observations.append(MetricObservation("backup_last_success_timestamp_seconds", time))
        }
        let now = ContinuousClock.now
        for (id, report) in state.withLockedValue({ $0.leases.recentReports(now: now) }) {
            let dimensions = [("archive", id), ("location", report.location)]
            let lag = report.lag + (now - report.time)
            observations += [
                MetricObservation("archive_lag_seconds", lag / .seconds(1), dimensions: dimensions),
                MetricObservation(
                    "archive_missing_entries", Double(report.missingCount), dimensions: dimensions),
            ]
        }
        return observations
    }
}
