internal import MarbleConnector

/// The compacted topic whose first partition has one sink's `ProgressRecord`. Its methods block.
struct ProgressTopic {
    private static let recordKey: String = "progress"
    private static let probeKey: String = "probe"
    /// Compaction skips the newest segment, which has 1 GiB by default.
    private static let settings: [String: String] = [
        "cleanup.policy": "compact", "segment.bytes": "\(64 << 20)",
    ]

    let options: KafkaSinkOptions
    let producer: KafkaProducer

    private var name: String { options.progressTopic }

    /// Fences other writers, and returns the last record that they committed.
    func acquire(creates: Bool) throws -> ProgressRecord? {
        let consumer = try KafkaConsumer(sink: options, topic: name, producer.properties)
        let admin = TopicAdmin(name: name, producer: producer)
        if try consumer.partitionCount() == nil {
            guard creates else { return nil }
            try admin.create(partitionCount: 1, settings: Self.settings, for: consumer)
        }
        if let policy = try admin.calls.settings()?.cleanupPolicy, policy != "compact", creates {
            throw ConnectorError(
                "topic \"\(name)\" has cleanup.policy=\(policy), so the sink's progress could expire; set cleanup.policy=compact"
            )
        }
        try producer.fence()
        // An aborted transaction proves the permission to write before a long snapshot needs it. It also discards a
        // predecessor's open transaction on a broker that fences without aborting.
        try probe()
        guard let text = try lastValue(consumer) else { return nil }
        guard let record: ProgressRecord = PositionJSON.value(of: text), record.version == 1,
            record.sink == options.name
        else {
            throw ConnectorError(
                "topic \"\(name)\" has the progress of another sink or of a later release; check --name and --progress-topic"
            )
        }
        return record
    }

    /// Writes a transaction, and aborts it.
    func probe() throws {
        try producer.begin()
        try write(key: Self.probeKey, nil)
        try producer.abort()
    }

    /// Adds the record, or its tombstone, to the open transaction.
    func write(_ record: ProgressRecord?) throws {
        try write(key: Self.recordKey, record.map { try PositionJSON.text(of: $0) })
    }

    private func write(key: String, _ value: String?) throws {
        let buffer = MessageBuffer()
        buffer.add(
            key: buffer.part { buffer.append(text: key) },
            value: value.map { text in buffer.part { buffer.append(text: text) } })
        try producer.send(buffer, to: name, partitionCount: 1)
        try producer.flush()
    }

    /// Searches backwards, because the topic can have millions of records that await compaction.
    private func lastValue(_ consumer: KafkaConsumer) throws -> String? {
        let start = try consumer.offsets(at: KafkaConsumer.earliest, partitionCount: 1)[0]
        var end = try consumer.offsets(at: KafkaConsumer.latest, partitionCount: 1)[0]
        var length: Int64 = 64
        var found: String??
        while found == nil, start < end {
            let offsets = max(start, end - length)..<end
            try consumer.read(partition: 0, offsets) { batch in
                try producer.checkHealth()
                for message in batch.messages
                where batch.bytes[message.key ?? 0..<0].elementsEqual(Self.recordKey.utf8) {
                    found = .some(
                        message.value.map { String(decoding: batch.bytes[$0], as: UTF8.self) })
                }
                return true
            }
            (end, length) = (offsets.lowerBound, min(length * 8, 1 << 40))
        }
        return found ?? nil
    }
}

extension KafkaConsumer {
    convenience init(
        sink: KafkaSinkOptions, topic: String, _ properties: KafkaProperties,
        readsUncommitted: Bool = false
    ) throws {
        // The user's limit is meant for the producer, and would conflict with fetch.max.bytes.
        try self.init(
            brokers: sink.brokers, topic: topic,
            properties: properties.without("message.max.bytes"), readsUncommitted: readsUncommitted)
    }
}
