internal import MarbleConnector

/// Inspects the topic that a sink writes. Its methods block.
struct TargetTopic {
    static let remedy: String = "run the command once with --recopy and a new or empty --topic"
    private static let rememberedByteCountMax: Int = 16 << 20

    private let options: KafkaSinkOptions
    private let producer: KafkaProducer
    /// It reads uncommitted messages, so that another producer's open transaction doesn't hide the sink's messages.
    private let consumer: KafkaConsumer

    init(_ options: KafkaSinkOptions, producer: KafkaProducer) throws {
        (self.options, self.producer) = (options, producer)
        consumer = try KafkaConsumer(
            sink: options, topic: options.topic, producer.properties, readsUncommitted: true)
    }

    var admin: TopicAdmin { TopicAdmin(name: options.topic, producer: producer) }

    var lostMessages: ConnectorError {
        ConnectorError(
            "topic \"\(options.topic)\" lacks messages that the sink has delivered, so it was deleted, recreated or restored; run the command once with --recopy to deliver all rows again"
        )
    }

    func irreplaceable(_ envelope: KafkaSinkOptions.Envelope) -> ConnectorError {
        ConnectorError(
            "topic \"\(options.topic)\" has messages, which a snapshot with --envelope \(envelope) can't replace; \(Self.remedy)"
        )
    }

    /// Creates the topic if it is missing, and returns its number of partitions.
    func require(isCompacted: Bool) throws -> Int {
        if let count = try consumer.partitionCount() {
            guard let wanted = options.partitionCount, wanted != count else { return count }
            throw ConnectorError(
                "topic \"\(options.topic)\" exists with \(count) partitions instead of \(wanted); omit --partitions, or specify another --topic"
            )
        }
        try admin.create(
            partitionCount: options.partitionCount,
            settings: isCompacted ? ["cleanup.policy": "compact"] : [:], for: consumer)
        guard try smallerBatchByteCount() == nil else {
            throw ConnectorError(
                "topic \"\(options.topic)\" was created, and requires smaller batches",
                isTransient: true)
        }
        guard let count = try consumer.partitionCount() else {
            throw ConnectorError(
                "topic \"\(options.topic)\" is not yet available", isTransient: true)
        }
        return count
    }

    /// Nil unless the producer's batches can exceed the topic's limit. A margin covers their headers.
    func smallerBatchByteCount() throws -> Int? {
        guard try consumer.partitionCount() != nil,
            let limit = try consumer.admin.permittedSettings()?.batchByteCountMax,
            case let fitting = max(limit - min(limit / 10, 1024), 1),
            fitting < producer.batchByteCount
        else { return nil }
        return fitting
    }

    /// Throws unless the topic still reaches the marks, and extends them to new partitions.
    func check(_ marks: inout TopicMarks, isKeyed: Bool) throws {
        guard let count = try consumer.partitionCount(),
            marks.areWithin(try consumer.offsets(at: KafkaConsumer.latest, partitionCount: count))
        else { throw lostMessages }
        guard count > marks.ends.count else { return }
        guard !isKeyed else {
            throw ConnectorError(
                "topic \"\(options.topic)\" has grown from \(marks.ends.count) to \(count) partitions, so new messages would not replace the old ones of their keys; \(Self.remedy)"
            )
        }
        try admin.calls.locate()
        marks.ends += repeatElement(0, count: count - marks.ends.count)
    }

    /// Detects a recreated topic that others have filled. Retention or compaction may have removed the sample.
    func checkSample(of marks: TopicMarks) throws {
        let starts = try consumer.offsets(
            at: KafkaConsumer.earliest, partitionCount: marks.ends.count)
        guard let sample = marks.sample, starts.indices.contains(sample.partition),
            starts[sample.partition] <= sample.offset, sample.offset < marks.ends[sample.partition]
        else { return }
        try consumer.read(partition: sample.partition, sample.offset..<sample.offset + 1) { batch in
            try producer.checkHealth()
            for message in batch.messages {
                let hash = TopicMarks.hash(
                    key: batch.bytes[message.key ?? 0..<0],
                    value: batch.bytes[message.value ?? 0..<0])
                guard hash == sample.hash else { throw lostMessages }
            }
            return true
        }
    }

    /// Whether the topic has no committed messages.
    func isEmpty() throws -> Bool { try scan(retainedOffsets()) { $0.messages.isEmpty } }

    /// By partition.
    func retainedOffsets() throws -> [Range<Int64>] {
        guard let count = try consumer.partitionCount() else { return [] }
        return try zip(
            consumer.offsets(at: KafkaConsumer.earliest, partitionCount: count),
            consumer.offsets(at: KafkaConsumer.latest, partitionCount: count)
        ).map { min($0, $1)..<$1 }
    }

    /// Throws unless the sink's messages can replace all those of the topic.
    ///
    /// - Parameter prefix: what the sink's own keys begin with.
    func checkKeys(in offsets: [Range<Int64>], prefix: [UInt8]) throws {
        _ = try scan(offsets) { batch in
            _ = try keys(in: batch, prefix: prefix, partitionCount: offsets.count)
            return true
        }
    }

    /// Adds a tombstone for every stale key to the open transaction.
    func delete(_ stale: inout StaleKeys, prefix: [UInt8]) throws {
        let (buffer, offsets) = (MessageBuffer(), stale.earlier)
        // Forgetting a key only repeats its tombstone.
        var (deleted, byteCount) = (Set<[UInt8]>(), 0)
        _ = try scan(offsets) { batch in
            for key in try keys(in: batch, prefix: prefix, partitionCount: offsets.count)
            where key.withUnsafeBytes({ stale.isStale($0) }) && deleted.insert(key).inserted {
                byteCount += key.count + 64
                buffer.add(key: buffer.part { buffer.append(key) }, value: nil)
            }
            if byteCount > Self.rememberedByteCountMax { (deleted, byteCount) = ([], 0) }
            try producer.send(buffer, to: options.topic, partitionCount: offsets.count)
            return true
        }
    }

    /// The keys of the messages that have a value.
    private func keys(in batch: MessageBatch, prefix: [UInt8], partitionCount: Int) throws
        -> [[UInt8]]
    {
        try batch.messages.filter { $0.value != nil }.map { message in
            let key = Array(batch.bytes[message.key ?? 0..<0])
            // Otherwise a consumer could apply the old message after the row's new one.
            guard key.starts(with: prefix), key.count < MessageBatch.partByteCountMax,
                key.withUnsafeBytes({
                    KafkaProducer.partition(ofKey: $0, count: partitionCount)
                }) == message.partition
            else {
                throw ConnectorError(
                    "topic \"\(options.topic)\" has messages with another kind of key or another partitioning; \(Self.remedy)"
                )
            }
            return key
        }
    }

    /// Reads the committed messages while `body` returns true, and returns whether it always did.
    private func scan(_ offsets: [Range<Int64>], _ body: (MessageBatch) throws -> Bool) throws
        -> Bool
    {
        guard !offsets.allSatisfy(\.isEmpty) else { return true }
        let reader = try KafkaConsumer(sink: options, topic: options.topic, producer.properties)
        _ = try reader.partitionCount()
        var continues = true
        // Retention may have removed some since.
        for (partition, (range, retained)) in zip(offsets, try retainedOffsets()).enumerated()
        where continues {
            try reader.read(partition: partition, range.clamped(to: retained)) {
                try producer.checkHealth()
                continues = try body($0)
                return continues
            }
        }
        return continues
    }
}
