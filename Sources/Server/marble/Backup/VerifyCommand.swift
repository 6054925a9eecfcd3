import ArgumentParser
import MarbleBackup
import MarbleEnvironment
import MarbleServer

/// Checks backups without restoring them.
struct VerifyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Checks the integrity of backups and the archived log.",
        discussion:
            "Exits with code 1 if a file is corrupt or missing, and lists the affected backups and tables."
    )

    @OptionGroup var place: BackupPlace

    @Argument(help: "The backups to check (default: all).")
    var backups: [String] = []

    @Flag(help: "Succeed despite gaps in the archived log that are followed by a later backup.")
    var allowClosedGaps = false

    func run() async throws {
        let (verification, restorable) = try await BackupFailure.explaining {
            let directory = try place.location.open()
            let chosen =
                try backups.isEmpty
                ? directory.backups() : backups.map { try directory.backup(named: $0) }
            if backups.isEmpty {
                for name in try directory.incompleteNames() {
                    BackupFailure.warn(ofIncomplete: name)
                }
                for warning in try directory.pruningWarnings() { BackupFailure.notice(warning) }
            }
            // Throws the error for a location without backups.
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
        for file in verification.unmarked {
            BackupFailure.notice(
                "warning: \(file) could not be marked as corrupt, so the next backup would reuse it; run marble verify with write access to the location"
            )
        }
        guard verification.flaws.isEmpty else {
            throw ServerError(
                .dataDirectory,
                "\(verification.flaws.count) of \(verification.fileCount) files in \(place.directory) are corrupt or missing"
            )
        }
        try StandardOutput.line(
            "\(verification.fileCount) files, \(byteText(verification.byteCount)), are intact"
        )
        guard verification.diverged.isEmpty else {
            throw ServerError(
                .dataDirectory,
                "the archived log does not continue \(verification.diverged.joined(separator: ", ")), because the cluster was rolled back; back up the cluster into a new location, and archive its log there"
            )
        }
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
