import ArgumentParser
import MarbleFlight
import MarbleKafka

/// Delivers a table to a topic of Kafka.
struct KafkaSinkCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "kafka",
        abstract: "Delivers a table or view to a Kafka topic.",
        discussion:
            "Messages are written in transactions, so consumers need isolation.level=read_committed. The command runs until it receives SIGINT or SIGTERM."
    )

    @Argument(help: "The bootstrap brokers, as host:port, separated by commas.")
    var brokers: String

    @Option(help: "The topic to write; it is created if it doesn't exist.")
    var topic: String

    @Option(help: "The encoding of the messages.")
    var format: KafkaCommand.Format = .json

    @Option(help: ArgumentHelp("The schema registry for Avro.", valueName: "url"))
    var schemaRegistry: String?

    @Option(
        help: "How messages express changes (default: upsert if there is a key, otherwise append).")
    var envelope: KafkaSinkOptions.Envelope?

    @Flag(help: "Let a new sink append all rows to a topic that already has messages.")
    var appendToExisting: Bool = false

    @Flag(help: "With --envelope append, skip deletes instead of stopping.")
    var ignoreDeletes: Bool = false

    @Flag(
        help:
            "With --ignore-deletes, append the rows that a migration, copy or rebuild changes, without stopping or warning."
    )
    var appendRewrites: Bool = false

    @Option(
        help: ArgumentHelp(
            "The compacted topic for the sink's progress, and its transactional ID (default: marble-sink.TOPIC.NAME).",
            valueName: "topic"))
    var progressTopic: String?

    @Option(
        help: ArgumentHelp(
            "The number of partitions, if the sink creates the topic (default: the brokers' num.partitions).",
            valueName: "count"))
    var partitions: Int32?

    @Option(
        help: ArgumentHelp(
            "A file of librdkafka properties, such as those for TLS and SASL.", valueName: "file"))
    var properties: String?

    @OptionGroup var sink: SinkOptions

    func validate() throws {
        guard !brokers.isEmpty else { throw ValidationError("the brokers are required") }
        try KafkaCommand.validate(brokers: brokers, registry: schemaRegistry, format: format)
        guard format == .avro || schemaRegistry == nil else {
            throw ValidationError("--schema-registry requires --format avro")
        }
        for (flag, name) in [("--topic", topic), ("--progress-topic", options.progressTopic)]
        where !KafkaSinkOptions.isTopicName(name) {
            throw ValidationError(
                "\"\(name)\" is not a topic's name; specify \(flag) with up to 249 letters, digits, dots, underscores and hyphens"
            )
        }
        guard ignoreDeletes || !appendRewrites else {
            throw ValidationError("--append-rewrites requires --ignore-deletes")
        }
        guard (1...1000).contains(partitions ?? 1) else {
            throw ValidationError("--partitions must be between 1 and 1000")
        }
        guard progressTopic != topic else {
            throw ValidationError("--progress-topic must differ from --topic")
        }
    }

    func run() async throws {
        FlightAllocator.limitFreedMemory(byteCountMax: 32 << 20)
        try await sink.run { KafkaDestination(options) }
    }

    var options: KafkaSinkOptions {
        var options = KafkaSinkOptions(name: sink.name, brokers: brokers, topic: topic)
        (options.registry, options.envelope) = (schemaRegistry, envelope)
        (options.propertiesPath, options.partitionCount) = (properties, partitions)
        options.appendsToExisting = appendToExisting
        options.ignoresDeletes = ignoreDeletes
        options.appendsRewrites = appendRewrites
        options.progressTopic = progressTopic ?? options.progressTopic
        return options
    }
}

extension KafkaSinkOptions.Envelope: ExpressibleByArgument {}
