internal import MarbleArrow
internal import MarbleConnector
internal import MarbleSink

/// One epoch of a sink's transactional ID. It belongs to one task, whose calls it runs on a thread that may block.
final class KafkaWriter: SinkWriter, @unchecked Sendable {
    private static let checkInterval: Duration = .seconds(1)
    /// Each full refresh can cause the warning about a removal.
    private static let removalWarningInterval: Duration = .seconds(3600)

    private let options: KafkaSinkOptions
    private let overruns: TransactionOverruns
    private let notice: (String) -> Void
    private let producer: KafkaProducer
    private let progress: ProgressTopic
    private let target: TargetTopic
    private let buffer: MessageBuffer = MessageBuffer()
    private var record: ProgressRecord?
    private var prepared: MessageEncoder?
    /// Set if the next transaction is a snapshot that replaces the topic's messages.
    private var staleKeys: StaleKeys?
    private var backfill: Backfill?
    private var transactionStart: ContinuousClock.Instant?
    private var hasTimedOut: Bool = false
    private var lastCheck: ContinuousClock.Instant = .now
    private var nextRemovalWarning: ContinuousClock.Instant = .now

    init(
        _ options: KafkaSinkOptions, batchByteCount: Int? = nil, overruns: TransactionOverruns,
        notice: @escaping (String) -> Void
    ) throws {
        try NativeLibrary.kafka.require()
        if options.registry != nil { try NativeLibrary.curl.require() }
        (self.options, self.overruns, self.notice) = (options, overruns, notice)
        producer = try KafkaProducer(options, batchByteCount: batchByteCount)
        progress = ProgressTopic(options: options, producer: producer)
        target = try TargetTopic(options, producer: producer)
    }

    var checkpoint: SinkCheckpoint? { record?.checkpoint }
    var appends: Bool { encoder.form.envelope == .append }

    /// Only upserts can replace the messages of a topic.
    var recopyRemedy: String {
        let envelope: KafkaSinkOptions.Envelope? = record?.form.envelope ?? options.envelope
        return envelope == nil || envelope == .upsert ? SinkStart.remedy : TargetTopic.remedy
    }

    private var partitionCount: Int { producer.reports.marks.ends.count }

    private var encoder: MessageEncoder {
        guard let prepared else { preconditionFailure("the writer is not prepared") }
        return prepared
    }

    /// See `TargetTopic.smallerBatchByteCount`.
    func smallerBatchByteCount() async throws -> Int? {
        try await run { [self] in try target.smallerBatchByteCount() }
    }

    func connect() async throws {
        try await run { [self] in
            record = try progress.acquire(creates: true)
            if record?.topic != options.topic { record = nil }
        }
    }

    func destinationID() async throws -> ExternalID? {
        try await run { [self] in
            producer.clusterID().map { ExternalID(kafka: $0, topic: options.topic) }
        }
    }

    func removeProgress() async throws {
        try await run { [self] in
            guard try progress.acquire(creates: false) != nil else { return }
            try producer.begin()
            try progress.write(nil)
            try producer.commit()
        }
    }

    func prepare(_ layout: SinkLayout, from start: SinkStart) async throws -> SinkReadiness {
        try await run { [self] in
            let registry = options.registry.map {
                SchemaRegistry(url: $0, properties: producer.properties)
            }
            // A view that gains or loses its key must not change the meaning of the topic.
            let resumed = start.index == nil ? nil : record
            let envelope =
                options.envelope
                ?? (layout.key == nil || resumed?.form.envelope == .append ? .append : .upsert)
            guard envelope == .append || !options.appendsToExisting else {
                throw ConnectorError("--append-to-existing requires --envelope append")
            }
            guard envelope == .append || !options.ignoresDeletes else {
                throw ConnectorError("--ignore-deletes requires --envelope append")
            }
            // A refused topic may be another application's, whose subjects must not receive a schema.
            let replaces =
                try resumed == nil && replacesMessages(envelope, recopies: start == .recopy)
            staleKeys = replaces ? StaleKeys(in: try target.retainedOffsets()) : nil
            backfill = nil
            prepared = try MessageEncoder(layout, envelope, options, register: registry?.register)
            if let resumed {
                try resume(resumed, layout, after: start.index ?? resumed.checkpoint.index)
            } else {
                try prepareSnapshot()
            }
            try target.admin.calls.locate()
            producer.reports.topic = try producer.topic(options.topic)
            for warning in encoder.appendRules?.warnings(for: layout) ?? [] { notice(warning) }
            guard envelope == .upsert else { return .ready }
            if let policy = try? target.admin.calls.settings()?.cleanupPolicy, policy != "compact" {
                notice(
                    "topic \"\(options.topic)\" has cleanup.policy=\(policy), so rows that don't change can expire from it; set cleanup.policy=compact to keep them"
                )
            }
            // The old messages have the columns that were since renamed, converted or dropped.
            return resumed?.form.isExtended(by: layout.schema.fields) == false
                ? .needsSnapshot : .ready
        }
    }

    private func resume(_ record: ProgressRecord, _ layout: SinkLayout, after index: UInt64) throws
    {
        let (old, fields) = (record.form, layout.schema.fields)
        try encoder.form.check(follows: old)
        producer.reports.marks = record.marks
        try checkTopic()
        try target.checkSample(of: producer.reports.marks)
        guard old.envelope == .append, old.columnCount < fields.count, old.isExtended(by: fields)
        else { return }
        backfill = Backfill(
            index: index + 1,
            earlierColumns: Array(encoder.value.fields.prefix(old.columnCount)),
            hasKey: layout.key != nil)
    }

    private func prepareSnapshot() throws {
        if let staleKeys {
            if let record { try encoder.form.check(follows: record.form) }
            // Some consumers read aborted messages, so a refusal must precede the snapshot.
            try target.checkKeys(in: staleKeys.earlier, prefix: encoder.keyPrefix)
        }
        let count = try target.require(isCompacted: encoder.form.envelope == .upsert)
        producer.reports.marks = TopicMarks(ends: Array(repeating: 0, count: count))
    }

    /// Whether a snapshot must replace the topic's messages. Throws if it must not or can't.
    private func replacesMessages(_ envelope: KafkaSinkOptions.Envelope, recopies: Bool) throws
        -> Bool
    {
        // A commit returns before its messages are visible, but the next transaction waits for that.
        if recopies { try progress.probe() }
        guard !options.appendsToExisting || recopies, try !target.isEmpty() else { return false }
        guard envelope != .append || recopies else {
            throw ConnectorError(
                "topic \"\(options.topic)\" has messages, and a new sink would repeat any rows that an earlier one has delivered; specify another --topic, or --append-to-existing to add all rows anyway"
            )
        }
        guard envelope == .upsert else { throw target.irreplaceable(envelope) }
        guard recopies else {
            throw ConnectorError(
                "topic \"\(options.topic)\" has messages; specify another --topic, or run the command once with --recopy to replace all its keys"
            )
        }
        return true
    }

    private func checkTopic() throws {
        var marks = producer.reports.marks
        try target.check(&marks, isKeyed: encoder.form.key != nil)
        (producer.reports.marks, lastCheck) = (marks, .now)
    }

    func begin() async throws {
        try await run { [self] in
            if .now - lastCheck > Self.checkInterval { try checkTopic() }
            try producer.begin()
            transactionStart = .now
        }
    }

    func write(_ rows: [SinkRows]) async throws {
        try await run { [self] in
            func encode(_ part: SinkRows) throws {
                try encoder.encode(part, into: buffer, whenFull: send)
                if nextRemovalWarning <= .now,
                    let warning = encoder.appendRules?.removalWarning(for: part)
                {
                    nextRemovalWarning = .now + Self.removalWarningInterval
                    notice(warning)
                }
            }
            for part in rows {
                if backfill == nil { try encode(part) } else { try backfill?.filter(part, encode) }
            }
            try send()
        }
    }

    private func send() throws {
        staleKeys?.noteKeys(of: buffer)
        try producer.send(buffer, to: options.topic, partitionCount: partitionCount)
    }

    func commit(_ checkpoint: SinkCheckpoint) async throws {
        try await run { [self] in
            try backfill.take()?.check()
            if var stale = staleKeys.take() { try target.delete(&stale, prefix: encoder.keyPrefix) }
            try producer.flush()
            guard !producer.reports.hasRewound else { throw target.lostMessages }
            let next = ProgressRecord(
                sink: options.name, topic: options.topic, checkpoint: checkpoint,
                form: encoder.form, marks: producer.reports.marks)
            try progress.write(next)
            try producer.commit()
            (record, transactionStart) = (next, nil)
            overruns.reset()
        }
    }

    /// A producer learns of its successor only by writing.
    func isSuperseded() async -> Bool {
        do {
            try await blocking { [self] in
                try producer.checkHealth()
                try transactionStart == nil ? progress.probe() : producer.abort()
            }
            return false
        } catch { return error is SinkSuperseded && !hasTimedOut }
    }

    func close() async {
        // An open transaction would delay the topic's consumers until it times out. The new task is not cancelled.
        await Task { try? await blocking { [producer] in try producer.abort() } }.value
    }

    private func run<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws
        -> Value
    {
        do {
            return try await withTaskCancellationHandler {
                try await blocking(body)
            } onCancel: {
                producer.cancel()
            }
        } catch {
            // The brokers end a transaction that has timed out by fencing its producer.
            let timeout = producer.transactionMilliseconds
            guard error is SinkSuperseded || (error as? ConnectorError)?.isTransient == true,
                let transactionStart, .now - transactionStart >= .milliseconds(timeout)
            else { throw error }
            hasTimedOut = true
            throw overruns.add(timeoutMilliseconds: timeout)
        }
    }
}
