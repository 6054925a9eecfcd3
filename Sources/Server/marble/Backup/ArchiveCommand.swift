import ArgumentParser
import Foundation
import MarbleBackup
import NIOConcurrencyHelpers
import UnixSignals

/// Archives a cluster's log for point-in-time recovery.
struct ArchiveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "archive",
        abstract: "Continuously copies a cluster's log to its backup location.",
        discussion:
            "With the archived log, marble restore can restore any point in time after a backup. The command runs until it receives SIGINT or SIGTERM."
    )

    @OptionGroup var place: BackupPlace

    @OptionGroup var cluster: ClusterAddress

    @Option(
        help: ArgumentHelp(
            "The interval between writes, which is the recovery point objective.",
            valueName: "seconds"))
    var every = 10

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    private static let stopPatience = Duration.seconds(10)

    func validate() throws {
        guard every > 0 else { throw ValidationError("--every must be at least 1") }
    }

    func run() async throws {
        let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm)
        try await BackupFailure.explaining {
            let source = try BackupSource(
                endpoints: cluster.endpoints(), configuration: access.configuration())
            let job = ArchiveJob(
                from: source, to: place.location, writeInterval: .seconds(every))
            let stopping = NIOLockedValueBox(false)
            let work = Task {
                try await job.run(
                    isStopping: { stopping.withLockedValue { $0 } }, notice: BackupFailure.notice
                ) { clusterID, index in
                    try StandardOutput.line(
                        "archiving the log of the cluster \"\(clusterID)\" from entry \(index)")
                }
            }
            let stopper = Task {
                for await _ in signals { break }
                stopping.withLockedValue { $0 = true }
                // The final fetch may wait for an unresponsive node.
                try await Task.sleep(for: Self.stopPatience)
                work.cancel()
            }
            defer { stopper.cancel() }
            do {
                try StandardOutput.line("the log is archived up to entry \(try await work.value)")
            } catch is CancellationError {
                // It was stopped while it waited for a node or the store.
            }
        }
    }
}

extension LogArchive {
    /// Describes the states that can be restored from the archived log.
    func restorableText() throws -> [String] {
        var lines: [String] = []
        var end: UInt64 = 0
        let runs = try runs()
        for run in runs where run.end > max(run.start, end) {
            lines.append(
                "every state from \(run.startTime.formatted(.iso8601)) to \(run.endTime.formatted(.iso8601)) can be restored: entries \(run.start) to \(run.end)"
            )
            end = run.end
            if let time = try timeBeforeFollowing(run) {
                lines.append(
                    "the log was not being archived from \(time.lowerBound.formatted(.iso8601)) to \(time.upperBound.formatted(.iso8601)): states of that time can be restored with --at-index, not with --at"
                )
            }
        }
        lines += try gaps().map(\.text)
        for entries in try uselessEntries(besides: runs) {
            lines.append(
                "entries \(entries.lowerBound) to \(entries.upperBound) of the archived log cannot be replayed, because earlier entries or their backup are missing"
            )
        }
        return lines
    }
}

extension LogArchive.Gap {
    var text: String {
        "gap: entries \(entries.lowerBound) to \(entries.upperBound) are missing from the archived log, so "
            + (isClosed
                ? "points in time from the gap until the next backup" : "all later points in time")
            + " cannot be restored"
    }
}
