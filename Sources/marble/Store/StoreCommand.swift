import ArgumentParser

struct StoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "store",
        abstract: "Inspects, verifies and compacts table files, and discards the log.",
        subcommands: [
            StoreInspectCommand.self, StoreVerifyCommand.self, StoreCompactCommand.self,
            StoreScrubCommand.self, StoreDiscardLogCommand.self,
        ])
}
