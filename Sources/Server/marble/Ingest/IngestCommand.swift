import ArgumentParser

/// Follows an upstream system.
struct IngestCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "ingest",
        abstract: "Continuously loads the changes of PostgreSQL or Kafka, exactly once.",
        subcommands: [PostgresCommand.self, KafkaCommand.self])
}
