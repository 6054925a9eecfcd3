internal import MarbleConnector

/// The offsets that a topic retains, by partition.
struct TopicState: Sendable {
    let cluster: String?
    let starts: [Int64]
    let ends: [Int64]
    /// Before the query, in milliseconds since 1970.
    let time: Int64 = TopicWatch.now

    /// Blocks. Nil if the topic doesn't exist.
    init?(_ consumer: KafkaConsumer) throws {
        guard let count = try consumer.partitionCount() else { return nil }
        guard count <= KafkaCheckpoint.partitionCountMax else {
            throw ConnectorError(
                "the topic has \(count) partitions, but a source supports \(KafkaCheckpoint.partitionCountMax)"
            )
        }
        cluster = consumer.clusterID()
        starts = try consumer.offsets(at: KafkaConsumer.earliest, partitionCount: count)
        ends = try consumer.offsets(at: KafkaConsumer.latest, partitionCount: count)
    }

    /// Blocks. The first offsets of a new source.
    func offsets(for start: KafkaOptions.Start, _ consumer: KafkaConsumer) throws -> [Int64] {
        switch start {
        case .earliest: starts
        case .latest: ends
        case .time(let time):
            zip(try consumer.offsets(at: time, partitionCount: ends.count), ends).map {
                $0 < 0 ? $1 : $0
            }
        }
    }
}
