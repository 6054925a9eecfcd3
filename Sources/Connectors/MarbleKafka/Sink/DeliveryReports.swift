internal import CMarbleKafka

/// Collects what librdkafka reports to a producer. The library calls it on the thread that polls.
final class DeliveryReports {
    /// The topic whose offsets are recorded.
    var topic: OpaquePointer?
    var marks: TopicMarks = TopicMarks()
    /// The last problem with a connection, which may explain a timeout.
    var cause: String?
    /// The error of the first message that failed.
    private(set) var failure: Int32 = 0
    /// Whether a message has received an offset that an earlier transaction had used.
    private(set) var hasRewound: Bool = false
    private var earlierEnds: [Int64] = []
    private var needsSample: Bool = false

    static func at(_ pointer: UnsafeMutableRawPointer?) -> DeliveryReports? {
        pointer.map { Unmanaged.fromOpaque($0).takeUnretainedValue() }
    }

    func beginTransaction() { (earlierEnds, needsSample, cause) = (marks.ends, true, nil) }

    func add(_ message: marble_kafka_message) {
        if failure == 0 { failure = message.error }
        let partition = Int(message.partition)
        // The answer to a retry can lack the offset.
        guard message.error == 0, message.topic == topic, (0..<Int64.max).contains(message.offset),
            earlierEnds.indices.contains(partition)
        else { return }
        if message.offset < earlierEnds[partition] { hasRewound = true }
        marks.ends[partition] = max(marks.ends[partition], message.offset + 1)
        guard needsSample else { return }
        needsSample = false
        let hash = TopicMarks.hash(
            key: Bytes(start: message.key, count: message.key_size),
            value: Bytes(start: message.value, count: message.value_size))
        marks.sample = TopicMarks.Sample(partition: partition, offset: message.offset, hash: hash)
    }
}
