import ArgumentParser
import MarbleFiles
import MarbleFlight
import MarbleKafka

/// Follows a topic of Kafka.
struct KafkaCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "kafka",
        abstract: "Loads the messages of a Kafka topic into a table.",
        discussion:
            "A table with a primary key receives upserts, and tombstones delete its rows. Messages that can't be stored go to an error table. The command runs until it receives SIGINT or SIGTERM."
    )

    enum Format: String, ExpressibleByArgument, CaseIterable { case json, avro }

    @Argument(help: "The bootstrap brokers, as host:port, separated by commas.")
    var brokers: String?

    @Option(help: "The topic to read.")
    var topic: String?

    @Option(help: "The table to write; it is created from the first messages if it doesn't exist.")
    var table: String?

    @Option(help: "The encoding of the messages.")
    var format: Format = .json

    @Option(help: ArgumentHelp("The schema registry for Avro or JSON Schema.", valueName: "url"))
    var schemaRegistry: String?

    @Option(help: "Whether messages are rows, or Debezium's change events.")
    var envelope: KafkaOptions.Envelope = .none

    @Option(
        help: ArgumentHelp(
            "The primary key of a new table, separated by commas.", valueName: "columns"))
    var key: String?

    @Option(
        help: ArgumentHelp(
            "Any of partition, offset, timestamp and key, separated by commas; stored in columns such as _offset.",
            valueName: "list"))
    var metadata: String?

    @Option(
        help: "Where a new source begins: earliest, latest, or a time such as 2026-01-31T12:00:00Z."
    )
    var start: String = "earliest"

    @Option(
        help: ArgumentHelp(
            "The table for rejected messages (default: the table's name and _errors).",
            valueName: "table"))
    var errorTable: String?

    @Option(
        help: ArgumentHelp(
            "A file of librdkafka properties, such as those for TLS and SASL.", valueName: "file"))
    var properties: String?

    @Flag(help: "Drop fields that the table has no column for.")
    var ignoreUnknownFields: Bool = false

    @Flag(
        help: "Accept the loss of messages and tombstones that Kafka deleted before they were read."
    )
    var skipExpired: Bool = false

    @Flag(
        help:
            "Stop if over 90% of 100 consecutive messages are rejected, before their offsets commit."
    )
    var stopOnRejections: Bool = false

    @Flag(
        help:
            "Load the messages of the error table, except those that later ones supersede, and exit."
    )
    var replay: Bool = false

    @Option(help: ArgumentHelp("The format of dates, such as %m/%d/%Y.", valueName: "format"))
    var dateFormat: String?

    @Option(
        help: ArgumentHelp(
            "The time zone of timestamps without an offset, such as Europe/Berlin.",
            valueName: "zone"))
    var timezone: String?

    @Option(help: ArgumentHelp("The unit of Unix times in timestamp columns.", valueName: "unit"))
    var epoch: ImportCommand.EpochUnit?

    @Flag(help: "Round numbers that have more digits than their floating-point column holds.")
    var roundFloats: Bool = false

    @OptionGroup var source: SourceOptions

    func validate() throws {
        guard source.remove || [brokers, topic, table].allSatisfy({ $0?.isEmpty == false }) else {
            throw ValidationError("the brokers, --topic and --table are required")
        }
        try Self.validate(brokers: brokers, registry: schemaRegistry, format: format)
        guard errorTable == nil || errorTable != table else {
            throw ValidationError("--error-table must differ from --table")
        }
        guard !replay || !source.remove else {
            throw ValidationError("--replay and --remove exclude each other")
        }
        do { _ = try options() } catch let error as FileError {
            throw ValidationError(error.message)
        }
    }

    static func validate(brokers: String?, registry: String?, format: Format) throws {
        guard format != .avro || registry != nil else {
            throw ValidationError("--format avro requires --schema-registry")
        }
        guard ![brokers, registry].contains(where: { $0?.contains("@") == true }) else {
            throw ValidationError(
                "an address must not contain credentials; put them in the file of --properties")
        }
        if let registry, !registry.hasPrefix("http://"), !registry.hasPrefix("https://") {
            throw ValidationError("--schema-registry must begin with http:// or https://")
        }
    }

    func run() async throws {
        // The limit applies to each arena, and librdkafka has a thread for every broker.
        FlightAllocator.limitFreedMemory(byteCountMax: 32 << 20)
        try await source.run(isFinite: replay) { KafkaSource(try options()) }
    }

    func options() throws -> KafkaOptions {
        var options: KafkaOptions = KafkaOptions(
            name: source.name, brokers: brokers ?? "", topic: topic ?? "", table: table ?? "",
            values: try ImportOptions(
                dateFormat: dateFormat, timeZone: timezone, epochUnit: epoch?.unit,
                roundsFloats: roundFloats),
            ignoresUnknownFields: ignoreUnknownFields)
        guard let start = KafkaOptions.Start(start) else {
            throw ValidationError(
                "--start must be earliest, latest, or a time such as 2026-01-31T12:00:00Z")
        }
        (options.start, options.skipsExpired) = (start, skipExpired)
        (options.registry, options.envelope, options.propertiesPath) = (
            schemaRegistry, envelope, properties
        )
        (options.replays, options.stopsOnRejections) = (replay, stopOnRejections && !replay)
        options.requiresSchemaID = format == .avro
        options.errorTable = errorTable ?? options.errorTable
        options.key = ImportTable.columns(ofKey: key ?? "")
        options.metadata = try ImportTable.columns(ofKey: metadata ?? "").map {
            guard let column = MetadataColumn(rawValue: $0) else {
                throw ValidationError(
                    "--metadata accepts partition, offset, timestamp and key, not \"\($0)\"")
            }
            return column
        }
        return options
    }
}

extension KafkaOptions.Envelope: ExpressibleByArgument {}
