import ArgumentParser
import MarblePostgres

/// Delivers a table to PostgreSQL.
struct PostgresSinkCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "postgres",
        abstract: "Keeps a table in PostgreSQL equal to a table or materialized view.",
        discussion:
            "The password comes from PGPASSWORD, or from the file that PGPASSFILE names. Without --once, the command runs until it receives SIGINT or SIGTERM."
    )

    @Argument(help: "A libpq connection string, such as postgresql://user@host/database.")
    var url: String

    @Option(
        help:
            "The table in PostgreSQL, as TABLE or SCHEMA.TABLE in its exact case (default: the value of --table)."
    )
    var target: String?

    @OptionGroup var sink: SinkOptions

    func run() async throws {
        try await sink.run {
            try PostgresSink(name: sink.name, url: url, table: sink.table, target: target)
        }
    }
}
