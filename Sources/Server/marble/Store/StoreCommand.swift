import ArgumentParser

struct StoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "store",
        abstract:
            "Inspects, verifies and compacts table files, discards the log, and resumes expiry.",
        subcommands: [
            StoreInspectCommand.self, StoreVerifyCommand.self, StoreCompactCommand.self,
            StoreScrubCommand.self, StoreDiscardLogCommand.self, StoreResumeExpiryCommand.self,
        ])
}
