internal import CMarbleKafka
internal import MarbleConnector

private var library: UnsafePointer<marble_kafka> { marble_kafka_functions() }

/// Reads the partitions of one topic, without a consumer group. Its methods block, and all but `start` and `read` are thread-safe.
final class KafkaConsumer: @unchecked Sendable {
    /// Constants of `rdkafka.h`.
    private enum Code {
        static let errorEvent: Int32 = 8
        static let partitionEnd: Int32 = -191
        static let allBrokersDown: Int32 = -187
        static let timedOut: Int32 = -185
        static let unknownTopic: Int32 = 3
        static let invalidTopic: Int32 = 17
        static let topicDenied: Int32 = 29
    }

    /// Special times of `offsets`. The latest offset precedes all open transactions.
    static let earliest: Int64 = -2
    static let latest: Int64 = -1
    private static let timeoutMilliseconds: Int32 = 5000
    /// Long, because the library skips aborted messages without reporting them.
    private static let silenceMax: Duration = .seconds(900)
    private static let pollMilliseconds: Int32 = 100

    private let name: String
    private let properties: KafkaProperties
    private let client: OpaquePointer
    private let topic: OpaquePointer
    private let messages: OpaquePointer?
    private let events: OpaquePointer?
    private var started: [Int32] = []

    init(
        brokers: String, topic name: String, properties: KafkaProperties,
        readsUncommitted: Bool = false
    ) throws {
        (self.name, self.properties) = (name, properties)
        var fixed = KafkaProperties.fixed
        if readsUncommitted { fixed["isolation.level"] = "read_uncommitted" }
        client = try KafkaHandle.consumer.open(
            brokers: brokers, defaults: KafkaProperties.defaults, properties, fixed: fixed
        ) { library.pointee.conf_set_events($0, Code.errorEvent) }
        guard let topic = library.pointee.topic_new(client, name, nil) else {
            library.pointee.destroy(client)
            throw ConnectorError(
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

    var admin: AdminCalls { AdminCalls(name: name, client: client, topic: topic, check: check) }

    func clusterID() -> String? {
        KafkaHandle.clusterID(of: client, timeoutMilliseconds: Self.timeoutMilliseconds)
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
                throw ConnectorError(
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

    /// Reads some offsets of one partition, while no other is started, until `body` returns false.
    func read(partition: Int, _ offsets: Range<Int64>, _ body: (MessageBatch) throws -> Bool) throws
    {
        precondition(started.isEmpty)
        guard !offsets.isEmpty else { return }
        try start(partition: partition, at: offsets.lowerBound)
        defer { _ = library.pointee.consume_stop(topic, started.removeLast()) }
        var deadline = ContinuousClock.now + Self.silenceMax
        while .now < deadline {
            var batch = try poll()
            let next = max(batch.ends[partition] ?? 0, (batch.messages.last?.offset ?? -1) + 1)
            batch.messages.removeAll { $0.partition != partition || !offsets.contains($0.offset) }
            guard try body(batch), next < offsets.upperBound else { return }
            if !batch.messages.isEmpty { deadline = .now + Self.silenceMax }
        }
        try check(Code.timedOut)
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

    private func failure(_ code: Int32, cause: String?) -> ConnectorError {
        let isPermanent: Bool = [Code.invalidTopic, Code.topicDenied].contains(code)
        return ConnectorError(
            "topic \"\(name)\" can't be read: \(String(native: library.pointee.err2str(code)))"
                + (cause.map { ": \(properties.redacted($0))" } ?? "")
                + (isPermanent
                    ? "; check --topic, and that the user may describe and read it" : ""),
            isTransient: !isPermanent)
    }
}
