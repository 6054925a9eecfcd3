internal import CMarbleKafka
internal import MarbleIngest

private var library: UnsafePointer<marble_kafka> { marble_kafka_functions() }

/// Reads the partitions of one topic, without a consumer group. Its methods block, and all but `start` are thread-safe.
final class KafkaConsumer: @unchecked Sendable {
    /// Constants of `rdkafka.h`.
    private enum Code {
        static let consumer: Int32 = 1
        static let errorEvent: Int32 = 8
        static let unknownProperty: Int32 = -2
        static let partitionEnd: Int32 = -191
        static let allBrokersDown: Int32 = -187
        static let unknownTopic: Int32 = 3
        static let invalidTopic: Int32 = 17
        static let topicDenied: Int32 = 29
    }

    /// Special times of `offsets`. The latest offset precedes all open transactions.
    static let earliest: Int64 = -2
    static let latest: Int64 = -1
    private static let timeoutMilliseconds: Int32 = 5000
    private static let pollMilliseconds: Int32 = 100

    private let name: String
    private let properties: KafkaProperties
    private let client: OpaquePointer
    private let topic: OpaquePointer
    private let messages: OpaquePointer?
    private let events: OpaquePointer?
    private var started: [Int32] = []

    init(brokers: String, topic name: String, properties: KafkaProperties) throws {
        (self.name, self.properties) = (name, properties)
        client = try Self.client(brokers: brokers, properties)
        guard let topic = library.pointee.topic_new(client, name, nil) else {
            library.pointee.destroy(client)
            throw IngestError(
                "librdkafka rejects the topic's name or properties; check --topic and --properties")
        }
        self.topic = topic
        (messages, events) = (
            library.pointee.queue_new(client), library.pointee.queue_get_main(client)
        )
    }

    deinit {
        for partition in started { _ = library.pointee.consume_stop(topic, partition) }
        library.pointee.queue_destroy(messages)
        library.pointee.queue_destroy(events)
        library.pointee.topic_destroy(topic)
        library.pointee.destroy(client)
    }

    private static func client(brokers: String, _ properties: KafkaProperties) throws
        -> OpaquePointer
    {
        var configuration: OpaquePointer? = library.pointee.conf_new()
        defer { if let configuration { library.pointee.conf_destroy(configuration) } }
        var reason: [CChar] = Array(repeating: 0, count: 1024)
        let own: [(name: String, value: String, place: String)] =
            [KafkaProperties.fixed, KafkaProperties.defaults, ["bootstrap.servers": brokers]]
            .joined()
            .map { ($0.key, $0.value, $0.key) }
        for (name, value, place) in own + properties.client {
            switch library.pointee.conf_set(configuration, name, value, &reason, reason.count) {
            case 0: break
            case Code.unknownProperty:
                throw IngestError(
                    "\(place): librdkafka has no such property; see its CONFIGURATION.md")
            default:
                throw IngestError(
                    "\(place): librdkafka doesn't support this value of \(name); see its CONFIGURATION.md"
                )
            }
        }
        // The library's own log would bypass the removal of secrets.
        library.pointee.conf_set_log_cb(configuration, nil)
        library.pointee.conf_set_events(configuration, Code.errorEvent)
        guard let client = library.pointee.new(Code.consumer, configuration, &reason, reason.count)
        else {
            throw IngestError(
                "librdkafka rejects --properties: \(properties.redacted(String(native: reason)))")
        }
        configuration = nil
        return client
    }

    /// Nil if the topic doesn't exist.
    func partitionCount() throws -> Int? {
        var metadata: UnsafePointer<marble_kafka_metadata>?
        try check(library.pointee.metadata(client, 0, topic, &metadata, Self.timeoutMilliseconds))
        defer { library.pointee.metadata_destroy(metadata) }
        guard let found = metadata?.pointee, found.topic_count > 0,
            found.topics[0].error != Code.unknownTopic
        else { return nil }
        try check(found.topics[0].error)
        return found.topics[0].partition_count > 0 ? Int(found.topics[0].partition_count) : nil
    }

    func clusterID() -> String? {
        guard let text = library.pointee.clusterid(client, Self.timeoutMilliseconds) else {
            return nil
        }
        defer { library.pointee.mem_free(client, text) }
        return String(cString: text)
    }

    /// For each partition, the first offset at or after a time in milliseconds; negative if there is none.
    func offsets(at time: Int64, partitionCount: Int) throws -> [Int64] {
        let list: UnsafeMutablePointer<marble_kafka_partitions>? = library.pointee
            .topic_partition_list_new(Int32(partitionCount))
        defer { library.pointee.topic_partition_list_destroy(list) }
        for partition in 0..<Int32(partitionCount) {
            library.pointee.topic_partition_list_add(list, name, partition)?.pointee.offset = time
        }
        try check(library.pointee.offsets_for_times(client, list, Self.timeoutMilliseconds))
        return try UnsafeBufferPointer(start: list?.pointee.items, count: partitionCount).sorted {
            $0.partition < $1.partition
        }.map {
            try check($0.error)
            // The library leaves the time in place for a partition that it didn't query.
            guard time < 0 ? $0.offset >= 0 : $0.offset != time || time == 0 else {
                throw IngestError(
                    "partition \($0.partition) of topic \"\(name)\" has no leader",
                    isTransient: true)
            }
            return $0.offset
        }
    }

    func start(partition: Int, at offset: Int64) throws {
        guard library.pointee.consume_start_queue(topic, Int32(partition), offset, messages) == 0
        else {
            throw failure(library.pointee.last_error(), cause: nil)
        }
        started.append(Int32(partition))
    }

    /// Waits briefly for a message, and returns those that have arrived.
    func poll() throws -> MessageBatch {
        var (batch, timeout): (MessageBatch, Int32) = (MessageBatch(), Self.pollMilliseconds)
        while !batch.isFull, let pointer = library.pointee.consume_queue(messages, timeout) {
            defer { library.pointee.message_destroy(pointer) }
            timeout = 0
            let message: marble_kafka_message = pointer.pointee
            if message.error == Code.partitionEnd {
                batch.ends[Int(message.partition)] = message.offset
                continue
            }
            // The library would continue after a corrupt batch, so every error restarts from the stored position.
            guard message.error == 0 else {
                throw failure(
                    message.error,
                    cause: String(
                        decoding: Bytes(start: message.value, count: message.value_size),
                        as: UTF8.self))
            }
            let timestamp: Int64 = library.pointee.message_timestamp(pointer, nil)
            let key: Range<Int>? = batch.store(message.key, count: message.key_size)
            let value: Range<Int>? = batch.store(message.value, count: message.value_size)
            var headers: OpaquePointer?
            _ = library.pointee.message_headers(pointer, &headers)
            let keySchema = Self.store(header: SchemaID.keyHeader, of: headers, in: &batch)
            let valueSchema = Self.store(header: SchemaID.valueHeader, of: headers, in: &batch)
            batch.messages.append(
                MessageBatch.Message(
                    partition: Int(message.partition), offset: message.offset,
                    timestamp: MessageBatch.timestamps.contains(timestamp) ? timestamp : nil,
                    key: key, value: value, keySchema: keySchema, valueSchema: valueSchema,
                    isTruncated: max(message.key_size, message.value_size)
                        > MessageBatch.partByteCountMax))
        }
        return batch
    }

    private static func store(
        header name: String, of headers: OpaquePointer?, in batch: inout MessageBatch
    ) -> Range<Int>? {
        var (start, count): (UnsafeRawPointer?, Int) = (nil, 0)
        guard let headers, library.pointee.header_get_last(headers, name, &start, &count) == 0
        else { return nil }
        return batch.store(start, count: count)
    }

    /// Also consumes the library's error events, which explain a timeout.
    private func check(_ code: Int32) throws {
        var cause: String?
        while let event = library.pointee.queue_poll(events, 0) {
            if cause == nil, ![0, Code.allBrokersDown].contains(library.pointee.event_error(event))
            {
                cause = String(native: library.pointee.event_error_string(event))
            }
            library.pointee.event_destroy(event)
        }
        guard code == 0 else { throw failure(code, cause: cause) }
    }

    private func failure(_ code: Int32, cause: String?) -> IngestError {
        let isPermanent: Bool = [Code.invalidTopic, Code.topicDenied].contains(code)
        return IngestError(
            "topic \"\(name)\" can't be read: \(String(native: library.pointee.err2str(code)))"
                + (cause.map { ": \(properties.redacted($0))" } ?? "")
                + (isPermanent
                    ? "; check --topic, and that the user may describe and read it" : ""),
            isTransient: !isPermanent)
    }
}
