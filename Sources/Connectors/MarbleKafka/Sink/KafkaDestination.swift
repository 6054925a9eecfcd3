internal import CMarbleKafka
package import MarbleConnector
package import MarbleSink

/// A topic that receives a table's changes in transactions (`docs/internals/kafka.md`).
package final class KafkaDestination: SinkDestination {
    private let options: KafkaSinkOptions
    private let overruns: TransactionOverruns = TransactionOverruns()

    package init(_ options: KafkaSinkOptions) {
        self.options = options
        marble_kafka_limit_arenas()
    }

    package var kind: String { "kafka" }
    package var needsPrevious: Bool { options.envelope == .debezium || options.envelope == .append }

    package func connect(progress: ConnectorProgress) async throws -> any SinkWriter {
        var writer = try KafkaWriter(options, overruns: overruns, notice: progress.notice)
        // A producer's properties are fixed when it is created.
        if let count = try await writer.smallerBatchByteCount() {
            writer = try KafkaWriter(
                options, batchByteCount: count, overruns: overruns, notice: progress.notice)
        }
        try await writer.connect()
        return writer
    }

    package func remove() async throws {
        try await KafkaWriter(options, overruns: overruns, notice: { _ in }).removeProgress()
    }
}
