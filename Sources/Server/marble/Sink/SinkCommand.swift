import ArgumentParser

/// Delivers a table to another system.
struct SinkCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "sink",
        abstract: "Continuously delivers a table or view to PostgreSQL or Kafka, exactly once.",
        subcommands: [PostgresSinkCommand.self, KafkaSinkCommand.self])
}
