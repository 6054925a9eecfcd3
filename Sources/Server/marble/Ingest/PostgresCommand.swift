import ArgumentParser
import MarbleConnector
import MarbleFlight
import MarblePostgres
import MarbleServer

/// Follows a publication of PostgreSQL.
struct PostgresCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "postgres",
        abstract: "Copies the tables of a PostgreSQL publication, and follows their changes.",
        discussion:
            "The password comes from PGPASSWORD, or from the file that PGPASSFILE names. The command runs until it receives SIGINT or SIGTERM."
    )

    @Argument(help: "A libpq connection string, such as postgresql://user@host/database.")
    var url: String

    @Option(help: "The publication whose tables are followed.")
    var publication: String?

    @Option(help: "The schema for all tables (default: the upstream schema, and main for public).")
    var schema: String?

    @Flag(help: "Replace the rows of all tables with a new snapshot, and continue from there.")
    var recopy: Bool = false

    @Flag(
        help:
            "Compare all tables with PostgreSQL's at one position, and exit; with 1 unless all are equal."
    )
    var verify: Bool = false

    @OptionGroup var source: SourceOptions

    func validate() throws {
        guard publication != nil || source.remove || verify else {
            throw ValidationError("--publication is required")
        }
        guard [recopy, source.remove, verify].count(where: \.self) <= 1 else {
            throw ValidationError("--recopy, --remove and --verify exclude each other")
        }
    }

    func run() async throws {
        guard verify else { return try await source.run(postgres) }
        _ = try (source.cluster.endpoints(), source.access.configuration())
        do {
            let node = try await SourceNodes(source.cluster, access: source.access).next()
            let isEqual = try await FlightClient.with(node) {
                try await postgres().verify(in: ConnectorClient($0)) { try StandardOutput.line($0) }
            }
            guard isEqual else {
                throw ConnectorError(
                    "some tables differ or weren't compared; --recopy repairs a table that differs, marble doctor has the remedy for a stopped or swapped one, and pending changes require a running source"
                )
            }
        } catch {
            throw ServerError(
                .process, ClientAccess.explain(ConnectorError(classifying: error).description),
                cause: error)
        }
    }

    func postgres() throws -> PostgresSource {
        try PostgresSource(
            name: source.name, url: url, publication: publication ?? "", schema: schema,
            recopies: recopy)
    }
}
