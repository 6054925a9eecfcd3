import ArgumentParser
import MarbleBackup
import MarbleEnvironment
import MarbleFlight
import MarbleServer
import NIOConcurrencyHelpers

/// Copies a cluster's tables into a directory, and looks after the backups there.
struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Copies all tables of a cluster, as of one moment, into a directory.",
        discussion: """
            The cluster works on meanwhile. Each backup is whole; it copies only what the directory doesn't have \
            yet. One that broke off goes on when the command is run again.
            """)

    @OptionGroup var place: BackupPlace

    @OptionGroup var cluster: ClusterAddress

    @Option(help: ArgumentHelp("Copy at most so many MiB a second.", valueName: "MiB"))
    var rate: Int?

    @Option(
        help: ArgumentHelp(
            "When the backup is there, remove all others but the newest, so that so many are left.",
            valueName: "count"))
    var keep: Int?

    @Flag(help: "Make no backup; show those that the directory has.")
    var list = false

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp(
            "Make no backup; remove some, and the files that no other one needs.",
            valueName: "backup"))
    var remove: [String] = []

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    func validate() throws {
        guard !list || remove.isEmpty, !list && remove.isEmpty || rate == nil && keep == nil else {
            throw ValidationError("--list and --remove make no backup, and stand alone")
        }
        guard rate ?? 1 > 0, keep ?? 1 > 0 else {
            throw ValidationError("--rate and --keep take whole numbers from 1 on")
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
            if let manifest = try? backup.content.get() {
                rows.append([
                    backup.name, String(manifest.index), String(manifest.tables.count),
                    String(manifest.rowCount), byteText(manifest.byteCount),
                ])
            } else {
                rows.append([backup.name, "", "", "", "damaged"])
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
    /// How much it has, for people.
    var contentText: String {
        "\(tables.count) \(tables.count == 1 ? "table" : "tables"), \(rowCount) rows, \(byteText(byteCount))"
    }
}
