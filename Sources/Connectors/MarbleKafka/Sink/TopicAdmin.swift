internal import CMarbleKafka
internal import Foundation
internal import MarbleConnector

private var library: UnsafePointer<marble_kafka> { marble_kafka_functions() }

/// Creates and describes one topic, over a producer's connections. Its methods block.
struct TopicAdmin {
    /// Constants of `rdkafka.h`.
    private enum Code {
        static let brokersDefault: Int32 = -1
        static let topicExists: Int32 = 36
        /// The request is denied, invalid, or against a policy.
        static let refusals: Set<Int32> = [AdminCalls.unsupported, 17, 29, 31, 37, 38, 40, 42, 44]
    }

    let name: String
    let producer: KafkaProducer

    /// Returns once the consumer sees the topic.
    func create(partitionCount: Int32?, settings: [String: String], for consumer: KafkaConsumer)
        throws
    {
        var topic = library.pointee.NewTopic_new(
            name, partitionCount ?? Code.brokersDefault, Code.brokersDefault, nil, 0)
        precondition(topic != nil)
        defer { library.pointee.NewTopic_destroy(topic) }
        for (name, value) in settings {
            _ = library.pointee.NewTopic_set_config(topic, name, value)
        }
        let event = try calls.response {
            library.pointee.CreateTopics(producer.client, &topic, 1, nil, $0)
        }
        defer { library.pointee.event_destroy(event) }
        var code = library.pointee.event_error(event)
        if code == 0,
            let result = AdminCalls.items(library.pointee.CreateTopics_result_topics, event).first
        {
            code = library.pointee.topic_result_error(result)
        }
        guard code == 0 || code == Code.topicExists else {
            throw ConnectorError(
                "topic \"\(name)\" can't be created: \(String(native: library.pointee.err2str(code))); create it yourself"
                    + (settings["cleanup.policy"].map { " with cleanup.policy=\($0)" } ?? ""),
                isTransient: !Code.refusals.contains(code))
        }
        for _ in 0..<50 {
            if try consumer.partitionCount() != nil { return }
            try producer.checkHealth()
            Thread.sleep(forTimeInterval: 0.1)
        }
        try producer.check(AdminCalls.timedOut)
    }

    var calls: AdminCalls {
        get throws {
            try AdminCalls(name: name, client: producer.client, topic: producer.topic(name)) {
                try producer.check($0)
            }
        }
    }
}
