internal import CMarbleKafka
internal import MarbleConnector
internal import MarbleSink
internal import Synchronization

private var library: UnsafePointer<marble_kafka> { marble_kafka_functions() }

/// Writes transactions. Its methods block, and only `cancel` is thread-safe. After an error, it can only abort.
final class KafkaProducer: @unchecked Sendable {
    /// Constants of `rdkafka.h`.
    private enum Code {
        static let copiesValue: Int32 = 2
        static let anyPartition: Int32 = -1
        static let allBrokersDown: Int32 = -187
        static let queueFull: Int32 = -184
        static let fenced: Set<Int32> = [-144, 47, 90]
        static let tooLarge: Set<Int32> = [10, 18]
        static let denied: Set<Int32> = [29, 31, 53]
        static let invalidTimeout: Int32 = 50
        static let invalidRecord: Int32 = 87
        static let unsupported: Set<Int32> = [-165, 35, 43]
    }

    /// The most that brokers allow by default.
    private static let defaultTransactionMilliseconds: Int = 900_000
    private static let defaultBatchByteCount: Int = 1_000_000
    private static let callMilliseconds: Int32 = 15_000
    private static let abortMilliseconds: Int32 = 3000
    private static let pollMilliseconds: Int32 = 100
    private static let queuedKeyByteCountMax: Int = 16 << 20

    let client: OpaquePointer
    let properties: KafkaProperties
    let reports: DeliveryReports
    let transactionMilliseconds: Int
    let batchByteCount: Int
    private let options: KafkaSinkOptions
    private let isCancelled: Atomic<Bool> = Atomic(false)
    private var topics: [String: OpaquePointer] = [:]
    private var queuedKeyByteCount: Int = 0

    /// - Parameter batchByteCount: a limit that overrides the user's.
    init(_ options: KafkaSinkOptions, batchByteCount: Int?) throws {
        var fixed = [
            "transactional.id": options.progressTopic, "enable.idempotence": "true", "acks": "all",
            "partitioner": "murmur2_random", "delivery.report.only.error": "false",
            "allow.auto.create.topics": "false",
        ]
        let properties = try KafkaProperties(path: options.propertiesPath, controlled: fixed)
        self.batchByteCount =
            batchByteCount ?? properties.client.last { $0.name == "batch.size" }.flatMap {
                Int($0.value)
            }
            ?? Self.defaultBatchByteCount
        fixed["batch.size"] = batchByteCount.map { "\($0)" }
        let timeout =
            properties.client.last { $0.name == "transaction.timeout.ms" }.flatMap { Int($0.value) }
            ?? Self.defaultTransactionMilliseconds
        let defaults = [
            "transaction.timeout.ms": "\(Self.defaultTransactionMilliseconds)",
            "message.timeout.ms": "\(min(timeout, 60_000))", "queue.buffering.max.kbytes": "32768",
        ]
        let reports = DeliveryReports()
        client = try KafkaHandle.producer.open(
            brokers: options.brokers, defaults: defaults, properties, fixed: fixed
        ) { configuration in
            library.pointee.conf_set_opaque(
                configuration, Unmanaged.passUnretained(reports).toOpaque())
            library.pointee.conf_set_dr_msg_cb(configuration) { _, message, context in
                if let message { DeliveryReports.at(context)?.add(message.pointee) }
            }
            library.pointee.conf_set_error_cb(configuration) { _, code, text, context in
                guard code != Code.allBrokersDown else { return }
                DeliveryReports.at(context)?.cause = String(native: text)
            }
        }
        (self.options, self.properties, self.reports) = (options, properties, reports)
        transactionMilliseconds = timeout
    }

    func clusterID() -> String? {
        KafkaHandle.clusterID(of: client, timeoutMilliseconds: Self.callMilliseconds)
    }

    deinit {
        for topic in topics.values { library.pointee.topic_destroy(topic) }
        library.pointee.destroy(client)
    }

    /// The partition that Java's producer chooses.
    static func partition(ofKey key: Bytes, count: Int) -> Int {
        Int(
            library.pointee.msg_partitioner_murmur2(
                nil, key.baseAddress, key.count, Int32(count), nil, nil))
    }

    func topic(_ name: String) throws -> OpaquePointer {
        guard let topic = topics[name] ?? library.pointee.topic_new(client, name, nil) else {
            throw ConnectorError("librdkafka rejects the topic's properties; check --properties")
        }
        topics[name] = topic
        return topic
    }

    /// Fences all earlier producers, and waits until their last transaction is committed or aborted.
    func fence() throws {
        try check(result: library.pointee.init_transactions(client, Self.callMilliseconds))
    }

    func begin() throws {
        try check(result: library.pointee.begin_transaction(client))
        reports.beginTransaction()
    }

    func commit() throws {
        try check(result: library.pointee.commit_transaction(client, Self.callMilliseconds))
    }

    func abort() throws {
        try check(result: library.pointee.abort_transaction(client, Self.abortMilliseconds))
    }

    /// Moves the buffer's messages to the library's queue, and waits while that is full.
    func send(_ buffer: MessageBuffer, to name: String, partitionCount: Int) throws {
        defer { buffer.removeAll() }
        var keyed = [[marble_kafka_message]](repeating: [], count: partitionCount)
        var others: [marble_kafka_message] = []
        for (key, value) in buffer.messages {
            var message = marble_kafka_message()
            if let value {
                (message.value, message.value_size) = (buffer[value].baseAddress, value.count)
            }
            guard let key else {
                others.append(message)
                continue
            }
            (message.key, message.key_size) = (buffer[key].baseAddress, key.count)
            keyed[Self.partition(ofKey: buffer[key], count: partitionCount)].append(message)
        }
        let topic = try topic(name)
        for partition in keyed.indices { try send(&keyed[partition], topic, Int32(partition)) }
        try send(&others, topic, Code.anyPartition)
        _ = library.pointee.poll(client, 0)
        try checkHealth()
        // The library's limit counts only values, so large keys need their own.
        queuedKeyByteCount += buffer.messages.reduce(0) { $0 + ($1.key?.count ?? 0) }
        if queuedKeyByteCount > Self.queuedKeyByteCountMax { try flush() }
    }

    private func send(
        _ messages: inout [marble_kafka_message], _ topic: OpaquePointer, _ partition: Int32
    ) throws {
        var deadline: ContinuousClock.Instant?
        while !messages.isEmpty {
            let count = Int32(messages.count)
            _ = library.pointee.produce_batch(topic, partition, Code.copiesValue, &messages, count)
            guard let first = messages.firstIndex(where: { $0.error != 0 }) else { return }
            _ = library.pointee.poll(client, Self.pollMilliseconds)
            try checkHealth()
            // A full queue also refuses all later messages, so they keep their order.
            if messages[first].error != Code.queueFull { try check(messages[first].error) }
            deadline = deadline ?? .now + .milliseconds(transactionMilliseconds)
            if let deadline, deadline < .now { try check(Code.queueFull) }
            messages.removeFirst(first)
        }
    }

    /// Waits until the brokers have all messages.
    func flush() throws {
        while library.pointee.flush(client, Self.pollMilliseconds) != 0 { try checkHealth() }
        queuedKeyByteCount = 0
        try checkHealth()
    }

    /// Makes `checkHealth` throw, which ends the long waits.
    func cancel() { isCancelled.store(true, ordering: .relaxed) }

    func checkHealth() throws {
        if isCancelled.load(ordering: .relaxed) { throw CancellationError() }
        try check(fatalCode)
        try check(reports.failure)
    }

    private var fatalCode: Int32 {
        var reason: CChar = 0
        return library.pointee.fatal_error(client, &reason, 1)
    }

    private func check(result: OpaquePointer?) throws {
        guard let result else { return }
        defer { library.pointee.error_destroy(result) }
        try check(fatalCode)
        try check(
            library.pointee.error_code(result), String(native: library.pointee.error_string(result))
        )
    }

    func check(_ code: Int32, _ description: String? = nil) throws {
        guard code != 0 else { return }
        guard !Code.fenced.contains(code) else { throw SinkSuperseded() }
        _ = library.pointee.poll(client, 0)
        let remedy = remedy(for: code)
        let reasons = [description ?? String(native: library.pointee.err2str(code)), reports.cause]
            .compactMap { $0 }
        throw ConnectorError(
            "topic \"\(options.topic)\" can't be written: \(properties.redacted(reasons.joined(separator: ": ")))"
                + (remedy.map { "; \($0)" } ?? ""), isTransient: remedy == nil)
    }

    /// Nil if a new producer may succeed.
    private func remedy(for code: Int32) -> String? {
        switch code {
        case _ where Code.tooLarge.contains(code):
            "for a large row, raise message.max.bytes in --properties, and the topic's max.message.bytes; for small rows, grant DescribeConfigs on the topic, or lower batch.size"
        case _ where Code.denied.contains(code):
            "the user needs Read and Write on it, Read, Write and DescribeConfigs on topic \"\(options.progressTopic)\", and Write on the transactional ID of that name"
        case _ where Code.unsupported.contains(code): "the brokers must support transactions"
        case Code.invalidTimeout:
            "set transaction.timeout.ms in --properties to the brokers' transaction.max.timeout.ms"
        case Code.invalidRecord: "if the topic is compacted, specify --key or another topic"
        default: nil
        }
    }
}
