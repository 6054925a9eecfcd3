internal import Foundation
internal import Logging
internal import MarbleCluster
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleMetrics
internal import NIOConcurrencyHelpers
internal import NIOCore
internal import NIOPosix

/// Receives the reports of `marble backup` and `marble archive`: it retains the log for archivers, and provides the metrics of both.
final class BackupMonitor: Sendable {
    private struct State {
        var leases = ArchiveLeases()
        /// Ends the retention when the last archiver has stopped reporting.
        var expiry: Task<Void, Never>?
    }

    private let state = NIOLockedValueBox(State())
    /// Contains the Unix time of the last backup, so that a restart doesn't hide an overdue backup.
    private let recordPath: String
    /// Contains the leases, so that a restart neither discards unarchived entries nor hides a stopped archiver.
    private let leasesPath: String
    /// Held while one of the files is written.
    private let recording = NIOLock()
    private let logger: Logger

    private static let nameByteCountMax = 255

    init(dataDirectory: String, logger: Logger) {
        recordPath = FilePaths.join(dataDirectory, "last-backup")
        leasesPath = FilePaths.join(dataDirectory, "archive-leases.json")
        self.logger = logger
    }

    deinit { state.withLockedValue { $0.expiry?.cancel() } }

    /// The oldest entry that an archiver needs; nil without a lease.
    var leasedIndex: RaftIndex? { state.withLockedValue { $0.leases.retainedIndex(now: .now) } }

    /// `retain_log`: `{"archive", "location", "index", "lag_seconds", "missing_entries"}` → `{"first_index", "commit_index"}`.
    func retainLog(
        _ reader: inout JSONObjectReader, of raft: RaftServer, byteCountMax: Int
    ) async throws -> ByteBuffer {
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
            location: location, index: RaftIndex(index), lagSeconds: Double(lag),
            missingCount: UInt64(missingCount), time: .now)
        try state.withLockedValue { state in
            guard state.leases.renew(id, with: report) else {
                throw FlightError(
                    .resourceExhausted,
                    "too many log archives (limit \(ArchiveLeases.countMax)); stop one and wait five minutes"
                )
            }
            retain(&state, in: raft, byteCountMax: byteCountMax)
        }
        try await NIOThreadPool.singleton.runIfActive { [self] in saveLeases() }
        let status = try await raft.status
        return JSONWriter.object { writer in
            writer.member("first_index", status.firstIndex)
            writer.member("commit_index", status.commitIndex)
        }
    }

    /// Applies the leases that were saved before the node's restart. Blocks.
    func loadLeases(into raft: RaftServer, byteCountMax: Int) {
        do {
            guard try PosixFileSystem().exists(leasesPath) else { return }
            let text = try PosixFileSystem().readAll(leasesPath, byteCountMax: 1 << 20)
            let saved = try JSONDecoder().decode(
                [String: ArchiveLeases.SavedReport].self, from: Data(text))
            state.withLockedValue { state in
                state.leases = ArchiveLeases(saved, now: .now, date: Date())
                retain(&state, in: raft, byteCountMax: byteCountMax)
            }
        } catch {
            logger.warning(
                "the log is not retained for archivers until they report again, because their leases cannot be read",
                metadata: ["file": "\(leasesPath)", "reason": "\(error)"])
        }
    }

    /// Blocks. A lease stays valid if it cannot be saved, as on a full disk.
    private func saveLeases() {
        recording.withLock {
            let unsaved = state.withLockedValue { $0.leases.takeUnsaved(now: .now, date: Date()) }
            guard let unsaved else { return }
            do {
                try PosixFileSystem().writeFileAtomically(
                    leasesPath, [UInt8](JSONEncoder().encode(unsaved)))
            } catch {
                logger.warning(
                    "the leases of archivers cannot be saved, so a restart may lose them",
                    metadata: ["reason": "\(error)"])
            }
        }
    }

    /// Applies the leases now, and again when the newest one has expired.
    private func retain(_ state: inout State, in raft: RaftServer, byteCountMax: Int) {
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
            let lag = report.lagSeconds + (now - report.time) / .seconds(1)
            observations += [
                MetricObservation("archive_lag_seconds", lag, dimensions: dimensions),
                MetricObservation(
                    "archive_missing_entries", Double(report.missingCount), dimensions: dimensions),
            ]
        }
        return observations
    }
}
