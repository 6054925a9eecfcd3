import ArgumentParser
import MarbleBackup
import MarbleEnvironment
import MarbleServer
import NIOConcurrencyHelpers

/// Creates, lists and removes backups.
struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Copies a consistent snapshot of all tables to a directory or an object store.",
        discussion: """
            The cluster keeps serving clients. Each backup can be restored on its own, but copies only the files \
            that the location lacks. Run the command again to resume an interrupted backup.
            """)

    @OptionGroup var place: BackupPlace

    @OptionGroup var cluster: ClusterAddress

    @Option(help: ArgumentHelp("Limit the transfer to this many MiB per second.", valueName: "MiB"))
    var rate: Int?

    @Option(
        help: ArgumentHelp(
            "After a successful backup, keep only this many of the newest backups.",
            valueName: "count"))
    var keep: Int?

    @Flag(help: "List the backups instead of creating one.")
    var list = false

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp(
            "Remove these backups, and the files that only they need, instead of creating one.",
            valueName: "backup"))
    var remove: [String] = []

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    func validate() throws {
        guard !list || remove.isEmpty, !list && remove.isEmpty || rate == nil && keep == nil else {
            throw ValidationError(
                "--list and --remove cannot be combined with each other, --rate or --keep")
        }
        guard rate ?? 1 > 0, keep ?? 1 > 0 else {
            throw ValidationError("--rate and --keep must be at least 1")
        }
    }

    func run() async throws {
        try await BackupFailure.explaining {
            if list {
                try show(try place.location.open())
            } else if !remove.isEmpty {
                try removeBackups(try place.location.open())
            } else {
                try await backUp()
            }
        }
    }

    private func show(_ directory: BackupDirectory) throws {
        var rows = [["BACKUP", "ENTRY", "TABLES", "ROWS", "SIZE"]]
        for backup in try directory.backups() {
            switch backup.content {
            case .success(let manifest):
                rows.append([
                    backup.name, String(manifest.index), String(manifest.namedTables.count),
                    String(manifest.rowCount), byteText(manifest.byteCount),
                ])
            case .failure(let error):
                rows.append([backup.name, "", "", "", "damaged"])
                BackupFailure.notice(error.message)
            }
        }
        for line in try TextTable(rows: rows).lines + LogArchive(directory).restorableText() {
            try StandardOutput.line(line)
        }
    }

    private func removeBackups(_ directory: BackupDirectory) throws {
        let lock = try directory.lock()
        defer { lock.release() }
        let backups = try remove.map { try directory.backup(named: $0) }
        try directory.remove(backups)
        for backup in backups { try StandardOutput.line("removed \(backup.name)") }
    }

    private func backUp() async throws {
        let source = try BackupSource(
            endpoints: cluster.endpoints(), configuration: access.configuration())
        var job = BackupJob(from: source, to: place.location)
        job.byteRate = rate.map { min($0, Int.max >> 20) << 20 }
        job.keptCount = keep
        let terminal = NIOLockedValueBox(TerminalProgress())
        let result: BackupJob.Result
        do {
            defer { terminal.withLockedValue { $0.end() } }
            result = try await job.run(notice: BackupFailure.notice) { progress in
                terminal.withLockedValue { $0.show(progress.text) }
            }
        }
        let manifest = result.manifest
        try StandardOutput.line(
            """
            backup \(result.name) of the cluster "\(manifest.clusterID)"
            as of entry \(manifest.index): \(manifest.contentText), of which \(byteText(result.newByteCount)) are new
            """)
        for name in result.removed { try StandardOutput.line("removed \(name)") }
    }
}

extension TransferProgress {
    fileprivate var text: String {
        fileCount == 0
            ? "\(byteText(byteCountDone)) of the newest rows"
            : "\(fileCountDone) of \(fileCount) files, \(byteText(byteCountDone)) of \(byteText(byteCount))"
    }
}

extension BackupManifest {
    /// The backup's size, for messages.
    var contentText: String {
        "\(namedTables.count) \(namedTables.count == 1 ? "table" : "tables"), \(rowCount) rows, \(byteText(byteCount))"
    }
}
