internal import MarbleArrow
internal import MarbleConnector
package import MarbleFiles

/// What the user has specified about a Kafka source.
package struct KafkaOptions: Sendable {
    package enum Envelope: String, CaseIterable, Sendable { case none, debezium }

    /// Where a new source begins.
    package enum Start: Sendable, Equatable {
        case earliest, latest
        case time(milliseconds: Int64)

        package init?(_ text: String) {
            switch text {
            case "earliest": self = .earliest
            case "latest": self = .latest
            default:
                guard let nanoseconds = TimeText.moment(text), nanoseconds >= 0,
                    let milliseconds = Int64(exactly: (nanoseconds + 999_999) / 1_000_000)
                else { return nil }
                self = .time(milliseconds: milliseconds)
            }
        }
    }

    let name: String
    let brokers: String
    let topic: String
    let table: String
    let converter: JSONRowConverter
    /// Reads only the columns that it is given.
    let keyConverter: JSONRowConverter
    let ignoresUnknownFields: Bool
    package var errorTable: String
    /// The URL of the schema registry.
    package var registry: String?
    /// Otherwise a value without a schema ID is JSON.
    package var requiresSchemaID: Bool = false
    package var envelope: Envelope = .none
    package var key: [String] = []
    package var metadata: [MetadataColumn] = []
    package var start: Start = .earliest
    package var skipsExpired: Bool = false
    package var stopsOnRejections: Bool = false
    /// Whether the command loads the error table's messages and exits.
    package var replays: Bool = false
    package var propertiesPath: String?

    package init(
        name: String, brokers: String, topic: String, table: String, values: ImportOptions,
        ignoresUnknownFields: Bool
    ) {
        (self.name, self.brokers, self.topic, self.table) = (name, brokers, topic, table)
        errorTable = ProgressNames.errorTable(of: table)
        self.ignoresUnknownFields = ignoresUnknownFields
        keyConverter = JSONRowConverter(options: values, ignoresUnknownFields: true)
        converter = JSONRowConverter(options: values, ignoresUnknownFields: ignoresUnknownFields)
    }

    var positionName: String { ProgressNames.checkpoint(ofSource: name) }
}
