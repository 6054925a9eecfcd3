import ArgumentParser
import MarbleBackup
import MarbleServer

/// Proves backups without restoring them.
struct VerifyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Reads backups, and compares every file with what was written.",
        discussion:
            "Ends with code 1 if something is damaged or missing, and says which backups and tables need it."
    )

    @OptionGroup var place: BackupPlace

    @Argument(help: "Only these backups; without any, all.")
    var backups: [String] = []

    @Flag(help: "Succeed despite gaps in the archived log that are followed by a later backup.")
    var allowClosedGaps = false

    func run() async throws {
        let (verification, restorable) = try await BackupFailure.explaining {
            let directory = try place.location.open()
            let chosen =
                try backups.isEmpty
                ? directory.backups() : backups.map { try directory.backup(named: $0) }
            // Says so if there is none.
            if chosen.isEmpty { _ = try directory.backup(named: nil) }
            var progress = TerminalProgress()
            defer { progress.end() }
            var byteCount = 0
            let verification = try directory.verify(chosen) { count in
                byteCount += count
                progress.show("\(byteText(byteCount)) read")
            }
            return (verification, try LogArchive(directory).restorableText())
        }
        for flaw in verification.flaws {
            let tables = flaw.tables.isEmpty ? "all" : flaw.tables.joined(separator: ", ")
            try StandardOutput.line(
                "damaged: \(flaw.file) \(flaw.reason); tables: \(tables); backups: \(flaw.backups.joined(separator: ", "))"
            )
        }
        guard verification.flaws.isEmpty else {
            throw ServerError(
                .dataDirectory,
                "\(verification.flaws.count) of \(verification.fileCount) files in \(place.directory) are damaged or missing"
            )
        }
        try StandardOutput.line(
            "\(verification.fileCount) files, \(byteText(verification.byteCount)), are as they were written"
        )
        for line in restorable { try StandardOutput.line(line) }
        if verification.gaps.contains(where: { !$0.isClosed }) {
            throw ServerError(
                .dataDirectory,
                "the archived log in \(place.directory) has a gap; run marble backup so that later points in time can be restored"
            )
        }
        guard verification.gaps.isEmpty || allowClosedGaps else {
            throw ServerError(
                .dataDirectory,
                "the archived log in \(place.directory) has a gap before a later backup; accept it with --allow-closed-gaps, or remove the backups before it"
            )
        }
    }
}
