internal import MarbleConnector

/// What the user has specified about a Kafka sink.
package struct KafkaSinkOptions: Sendable {
    package enum Envelope: String, CaseIterable, Sendable, Codable { case append, upsert, debezium }

    let name: String
    let brokers: String
    let topic: String
    /// It is also the transactional ID, so that the topic has one writer at a time.
    package var progressTopic: String
    /// The URL of the schema registry. Without one, messages are JSON.
    package var registry: String?
    /// Nil to choose by whether the table has a key.
    package var envelope: Envelope?
    package var propertiesPath: String?
    /// For a topic that the sink creates. Nil for the brokers' default.
    package var partitionCount: Int32?
    /// Whether a new sink may append its snapshot to a topic that has messages.
    package var appendsToExisting: Bool = false
    /// Whether appends pass over deletes, as they do over expiry.
    package var ignoresDeletes: Bool = false
    /// Whether appends accept the rows of `SinkRows.rewrites` as new ones.
    package var appendsRewrites: Bool = false

    package init(name: String, brokers: String, topic: String) {
        (self.name, self.brokers, self.topic) = (name, brokers, topic)
        progressTopic = ProgressNames.topic(ofSink: name, writing: topic)
    }

    package static func isTopicName(_ name: String) -> Bool {
        (1...249).contains(name.count)
            && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
    }
}
