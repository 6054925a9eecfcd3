import ArgumentParser
import Foundation
import MarbleBackup
import MarbleCluster
import MarbleDB
import MarbleEnvironment
import MarbleServer

/// Creates the first node of a new cluster from a backup, or restores one table into a running cluster.
struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract:
            "Restores a backup as a new cluster, or one table or rollup into a running cluster.",
        discussion:
            "With --data-dir, start that node alone, and then join the other nodes with empty data directories. With --table, the command needs space in TMPDIR for the table, or for the whole backup if it replays the log."
    )

    @OptionGroup var place: BackupPlace

    @Option(
        help: "The backup's name (default: the newest, or the newest before --at or --at-index).")
    var backup: String?

    @Option(
        help: ArgumentHelp(
            "Replay the archived log up to this time, such as 2026-12-23T16:03:00Z.",
            valueName: "time"))
    var at: String?

    @Option(
        help: ArgumentHelp(
            "Replay the archived log up to this log index.",
            valueName: "index"))
    var atIndex: UInt64?

    @Option(
        help:
            "The data directory of the new cluster's first node, which must be empty or not exist.")
    var dataDir: String?

    @Option(help: "The new cluster's name, which must differ from the old one.")
    var clusterId: String?

    @Flag(
        help:
            "Keep rows and changes beyond retention and keep_changes, until marble store resume-expiry."
    )
    var suspendExpiry: Bool = false

    @OptionGroup(title: "One table or rollup") var single: TableRestoreOptions

    func validate() throws {
        if single.table != nil {
            guard dataDir == nil, clusterId == nil else {
                throw ValidationError(
                    "--table restores into a running cluster, so it cannot be combined with --data-dir or --cluster-id"
                )
            }
            guard !suspendExpiry else {
                throw ValidationError(
                    "--suspend-expiry applies to a new cluster; with --table, use --without-retention"
                )
            }
        } else if dataDir == nil || clusterId == nil {
            throw ValidationError(
                "specify --data-dir and --cluster-id to restore a new cluster, or --table to restore into a running one"
            )
        }
        guard at == nil || atIndex == nil else {
            throw ValidationError("--at and --at-index cannot be combined")
        }
        guard at == nil || target != nil else {
            throw ValidationError(
                "--at requires an ISO 8601 time with Z or a UTC offset, such as 2026-12-23T16:03:00Z"
            )
        }
    }

    private var target: RestorePoint.Target? {
        if let atIndex { return .index(atIndex) }
        guard let at else { return nil }
        // Foundation's parser ignores trailing text, such as the name of another time zone.
        let format =
            /(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(\.\d+)?(?:Z|([+-])([01]\d)(?::?([0-5]\d))?)/
        guard let match = at.wholeMatch(of: format), Self.isOnCalendar(at),
            let time = try? Date("\(match.1)Z", strategy: .iso8601)
        else { return nil }
        let (hours, minutes) = (Double(match.4 ?? "") ?? 0, Double(match.5 ?? "") ?? 0)
        let offset = (hours * 60 + minutes) * (match.3 == "-" ? -60 : 60)
        return .time(time + (Double(match.2 ?? "") ?? 0) - offset)
    }

    /// Whether the date and time exist. The parser would turn February 30 into a day in March.
    private static func isOnCalendar(_ text: String) -> Bool {
        let numbers = text.split { !$0.isNumber }.prefix(6).compactMap { Int($0) }
        guard numbers.count == 6 else { return false }
        // The machine's zone may skip an hour.
        var calendar = Calendar(identifier: .gregorian)
        calendar.timeZone = .gmt
        return DateComponents(
            year: numbers[0], month: numbers[1], day: numbers[2], hour: numbers[3],
            minute: numbers[4], second: numbers[5]
        ).isValidDate(in: calendar)
    }

    func run() async throws {
        if let dataDir, let clusterId {
            return try await restoreCluster(dataDir: dataDir, clusterId: clusterId)
        }
        guard let table = single.table else { preconditionFailure("validate requires a target") }
        try await BackupFailure.explaining {
            let directory: BackupDirectory = try place.location.open()
            let (backup, point) = try select(in: directory)
            if point == nil, self.backup == nil {
                warnOfLaterStates(than: try backup.content.get(), in: directory)
            }
            try await TableRestore(
                table: table, options: single, directory: directory, backup: backup, point: point
            ).run()
        }
    }

    /// Returns the backup that the options select, and the state to which the log is replayed.
    private func select(in directory: BackupDirectory) throws -> (
        backup: StoredBackup, point: RestorePoint?
    ) {
        let named = try backup.map { try directory.backup(named: $0) }
        let point = try target.map {
            try RestorePoint($0, from: named, in: LogArchive(directory))
        }
        return (try point?.backup ?? named ?? directory.backup(named: nil), point)
    }

    private func restoreCluster(dataDir: String, clusterId: String) async throws {
        var expiry: ExpiryNotice?
        let (manifest, index) = try await BackupFailure.explaining {
            let directory = try place.location.open()
            let (backup, point) = try select(in: directory)
            let manifest = try backup.content.get()
            try NodeConfiguration.check(clusterID: clusterId)
            guard clusterId != manifest.clusterID else {
                throw ServerError(
                    .configuration,
                    "--cluster-id must differ from the old cluster's name \"\(manifest.clusterID)\", so that surviving nodes of the old cluster are rejected"
                )
            }
            if point == nil, self.backup == nil { warnOfLaterStates(than: manifest, in: directory) }
            var progress = TerminalProgress()
            defer { progress.end() }
            var byteCount = 0
            // The operator learns what would expire from a first run, whose files need not be copied again.
            let isRepeated =
                suspendExpiry
                && ClusterFounding.isUnstarted(clusterID: clusterId, dataDirectory: dataDir)
            try directory.restore(backup, to: dataDir, upTo: point, isRepeated: isRepeated) {
                expiry = try prepareExpiry(in: dataDir)
                try ClusterFounding.found(clusterID: clusterId, dataDirectory: dataDir)
            } progress: { count in
                byteCount += count
                progress.show("\(byteText(byteCount)) of \(byteText(manifest.byteCount))")
            }
            return (manifest, point?.index ?? manifest.index)
        }
        for line in expiry?.lines ?? [] { StandardOutput.error(line) }
        try StandardOutput.line(
            """
            \(dataDir) has the tables as of entry \(index)\(index == manifest.index ? ": \(manifest.contentText)" : ", from the backup of entry \(manifest.index) and the log")
            the new cluster reuses the log indexes after \(index): before clients connect, have them discard later indexes that they saved for change streams or unchanged_since
            a backup has no settings: add those for TLS and authentication to the next command, or anyone who can reach the node has full access
            start it: marble serve --endpoint HOST:PORT --nodes HOST:PORT --cluster-id \(clusterId) --data-dir \(dataDir)
            """)
    }

    /// Finds what has expired in the restored directory, and suspends expiry if that is requested.
    private func prepareExpiry(in dataDir: String) throws -> ExpiryNotice {
        let database = try RestoredDatabase(dataDirectory: dataDir, PosixFileSystem())
        defer { database.close() }
        let tables = try database.expiries(at: .now)
        if suspendExpiry { try database.suspendExpiry() }
        for connector in try database.pauseConnectors() {
            StandardOutput.error(
                "\(connector.noun) \"\(connector.name)\" is paused, because it would compete with the original cluster; once that is gone, run ALTER \(connector.noun.uppercased()) … RESUME"
            )
        }
        return ExpiryNotice(tables: tables, isSuspended: database.isExpirySuspended)
    }

    /// An operator who selects nothing expects the latest state, which may not be the backup with the latest name.
    private func warnOfLaterStates(than manifest: BackupManifest, in directory: BackupDirectory) {
        do {
            if let end = try LogArchive(directory).runs().map(\.end).max(), end > manifest.index {
                BackupFailure.notice(
                    "warning: restoring the backup of entry \(manifest.index), but later entries are available; to restore the latest state, specify --at-index \(end)"
                )
            }
            for gap in try LogArchive(directory).gaps() where !gap.isClosed {
                BackupFailure.notice("warning: \(gap.text)")
            }
            for name in try directory.incompleteNames() { BackupFailure.warn(ofIncomplete: name) }
        } catch {
            BackupFailure.notice("warning: cannot check for later states: \(error)")
        }
    }
}
