/// The names under which sources and sinks store their progress (`docs/formats/sources.md`).
package enum ProgressNames {
    /// The table in each schema of PostgreSQL that receives a sink's rows.
    package static let sinkTable: String = "marble_sinks"

    /// The position with a source's checkpoint.
    package static func checkpoint(ofSource name: String) -> String { name + ".source" }

    /// The default table for the messages that a source from Kafka rejects.
    package static func errorTable(of table: String) -> String { table + "_errors" }

    /// The default progress topic of a sink that writes to Kafka.
    package static func topic(ofSink name: String, writing topic: String) -> String {
        "marble-sink.\(topic).\(name)"
    }
}
