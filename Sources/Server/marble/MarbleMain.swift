import ArgumentParser
import Foundation
import MarbleFiles
import MarbleFlight
import MarbleServer
import NIOCore

/// Runs the command line: what went wrong goes to standard error as `marble: error: …` with exit
/// code 1; usage errors, help and the version are the argument parser's.
@main
enum MarbleMain {
    static func main() async {
        // A reader that went away must end a write with an error, not the process.
        signal(SIGPIPE, SIG_IGN)
        FlightAllocator.keepFreedMemory()
        // The log, apply and snapshot threads want cores too, and fewer loops mean fewer hops.
        NIOSingletons.groupLoopCountSuggestion = max(1, System.coreCount / 2)
        do {
            try await run()
        } catch let error as ServerError {
            StandardOutput.error("marble: error: \(error.message)")
            exit(1)
        } catch let error as FileError {
            StandardOutput.error("marble: error: \(error.message)")
            exit(1)
        } catch {
            MarbleCommand.exit(withError: error)
        }
    }

    private static func run() async throws {
        do {
            try MarbleCommand.checkSubcommands(in: CommandLine.arguments.dropFirst())
            var command = try MarbleCommand.parseAsRoot()
            if var asyncCommand = command as? any AsyncParsableCommand {
                try await asyncCommand.run()
            } else {
                try command.run()
            }
        } catch  where MarbleCommand.exitCode(for: error) == .success {
            // Help and the version are errors to the argument parser.
            let text = MarbleCommand.fullMessage(for: error)
            if !text.isEmpty { try StandardOutput.line(text) }
        }
    }
}

/// Every subcommand specifies its `commandName`. The argument parser would otherwise derive it by reflection in every run.
struct MarbleCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "marble",
        abstract: "MarbleDB: a replicated database for streaming SQL.",
        discussion: """
            MarbleDB ingests rows from PostgreSQL, Kafka or your own programs, keeps materialized \
            views of them up to date, and delivers the results. You define the tables, views, \
            sources and sinks in SQL, with 'marble sql' or with psql.

            To try it, run 'marble demo', which starts a cluster on this machine.
            """,
        version: "marble \(MarbleVersion.current)",
        // Hidden commands are in groups too: an empty ungrouped section removes the help's last line.
        groupedSubcommands: [
            CommandGroup(
                name: "Server",
                subcommands: [
                    ServeCommand.self, DemoCommand.self, SQLProcessCommand.self,
                    ConnectorCommand.self,
                ]),
            CommandGroup(
                name: "Data",
                subcommands: [
                    SQLCommand.self, ImportCommand.self, ExportCommand.self, IngestCommand.self,
                    SinkCommand.self,
                    WatchCommand.self, ArrowCommand.self,
                ]),
            CommandGroup(
                name: "Monitoring",
                subcommands: [StatusCommand.self, TopCommand.self, DoctorCommand.self]),
            CommandGroup(
                name: "Administration",
                subcommands: [
                    MembersCommand.self, BalanceCommand.self, ConfigCommand.self, StoreCommand.self,
                    TransactionsCommand.self, ManualCommand.self, PrintSQLCommand.self,
                ]),
            CommandGroup(
                name: "Backup and recovery",
                subcommands: [
                    BackupCommand.self, ArchiveCommand.self, VerifyCommand.self,
                    RestoreCommand.self, RecoverCommand.self,
                ]),
            CommandGroup(
                name: "Security",
                subcommands: [TokenCommand.self, PasswordCommand.self, CertificatesCommand.self]),
        ])

    /// The argument parser reports an unknown subcommand as an unexpected argument, and ignores it after `help`.
    static func checkSubcommands(in arguments: ArraySlice<String>) throws(ValidationError) {
        var path: String = "marble"
        var choices: [any ParsableCommand.Type] = configuration.subcommands
        for word in arguments.dropFirst(arguments.first == "help" ? 1 : 0) {
            guard !choices.isEmpty, !word.hasPrefix("-"), word != "help" else { return }
            let command: (any ParsableCommand.Type)? = choices.first {
                $0._commandName == word || $0.configuration.aliases.contains(word)
            }
            guard let command else {
                throw ValidationError(
                    "Unknown subcommand '\(word)'. '\(path) --help' lists the subcommands.")
            }
            path += " " + word
            choices = command.configuration.subcommands
        }
    }
}
