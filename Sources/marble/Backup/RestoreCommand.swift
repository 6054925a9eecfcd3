import ArgumentParser
import Foundation
import MarbleBackup
import MarbleCluster
import MarbleServer

/// Makes the first node of a new cluster from a backup.
struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Fills the data directory of a new cluster's first node from a backup.",
        discussion: "Start this node alone, and let others join it with empty data directories.")

    @OptionGroup var place: BackupPlace

    @Option(help: "Which backup, as marble backup --list shows it; without it, the newest.")
    var backup: String?

    @Option(
        help: ArgumentHelp(
            "The state at a time between backups, such as 2026-12-23T16:03:00Z, from the log that marble archive keeps.",
            valueName: "time"))
    var at: String?

    @Option(
        help: ArgumentHelp(
            "The state at an entry of the log, from what marble archive keeps.",
            valueName: "index"))
    var atIndex: UInt64?

    @Option(help: "The data directory: empty, or not there yet.")
    var dataDir: String

    @Option(help: "A name for the new cluster, other than the old one's.")
    var clusterId: String

    func validate() throws {
        guard [backup != nil, at != nil, atIndex != nil].count(where: \.self) <= 1 else {
            throw ValidationError("--backup, --at and --at-index exclude each other")
        }
        guard at == nil || wish != nil else {
            throw ValidationError("--at takes a time in UTC, such as 2026-12-23T16:03:00Z")
        }
    }

    private var wish: RestorePoint.Wish? {
        if let atIndex { return .index(atIndex) }
        guard let at, Self.isOnCalendar(at) else { return nil }
        return (try? Date(at, strategy: .iso8601)).map { .time($0) }
    }

    /// Whether there is such a day and time. The parser would take the 30th of February for one in March.
    private static func isOnCalendar(_ text: String) -> Bool {
        let numbers = text.split { !$0.isNumber }.prefix(6).compactMap { Int($0) }
        guard numbers.count == 6 else { return false }
        return DateComponents(
            year: numbers[0], month: numbers[1], day: numbers[2], hour: numbers[3],
            minute: numbers[4], second: numbers[5]
        ).isValidDate(in: Calendar(identifier: .gregorian))
    }

    func run() async throws {
        let (manifest, index) = try await BackupFailure.explaining {
            let directory = try place.location.open()
            let point = try wish.map { try RestorePoint($0, in: LogArchive(directory)) }
            let backup = try point?.backup ?? directory.backup(named: backup)
            let manifest = try backup.content.get()
            try NodeConfiguration.check(clusterID: clusterId)
            guard clusterId != manifest.clusterID else {
                throw ServerError(
                    .configuration,
                    "the new cluster needs another --cluster-id than \"\(manifest.clusterID)\", so that nodes of the old one can't mix with it"
                )
            }
            var progress = TerminalProgress()
            defer { progress.end() }
            var byteCount = 0
            try directory.restore(backup, to: dataDir, upTo: point) {
                try ClusterFounding.found(clusterID: clusterId, dataDirectory: dataDir)
            } progress: { count in
                byteCount += count
                progress.show("\(byteText(byteCount)) of \(byteText(manifest.byteCount))")
            }
            return (manifest, point?.index ?? manifest.index)
        }
        try StandardOutput.line(
            """
            \(dataDir) has the tables as of entry \(index)\(index == manifest.index ? ": \(manifest.contentText)" : ", from the backup of entry \(manifest.index) and the log")
            start it: marble serve --endpoint HOST:PORT --nodes HOST:PORT --cluster-id \(clusterId) --data-dir \(dataDir)
            """)
    }
}
