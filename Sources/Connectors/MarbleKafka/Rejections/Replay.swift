internal import MarbleArrow
internal import MarbleConnector
internal import MarbleFiles

/// Loads the messages of the error table. It first reads the topic again, to find the rows that later messages have changed.
struct Replay {
    /// How much of a partition is read to verify that it has no message as late as a rejection.
    private static let tailCount: Int64 = 10_000

    let tables: TargetTables
    let payloads: PayloadDecoder
    let consumer: KafkaConsumer
    let topic: TopicState
    let checkpoint: KafkaCheckpoint

    private var options: KafkaOptions { tables.options }

    /// Returns a summary.
    func run(_ writer: BatchWriter, progress: ConnectorProgress) async throws -> String {
        let pages = try await tables.errors.pages(before: checkpoint)
        let order = try await order(of: pages)
        let before = progress.status
        for page in pages {
            var batch = try await tables.errors.messages(at: page)
            for index in batch.messages.indices {
                batch.messages[index].restriction = order?.restriction(
                    at: batch.messages[index].place)
            }
            try await writer.write(batch)
            try await writer.settle()
        }
        let count = progress.status.rows - before.rows
        let remaining = progress.status.rejectedRows - before.rejectedRows
        return "replayed \(count - remaining) of \(count) rejected messages"
            + (remaining == 0
                ? ""
                : "; the others are superseded or still rejected, see table \"\(options.errorTable)\"")
    }

    /// Nil if no message can undo another.
    private func order(of pages: [[MessagePlace]]) async throws -> ReplayOrder? {
        guard let table = try await tables.definition(mustExist: checkpoint.hasTable),
            !table.key.isEmpty || options.envelope == .debezium
        else { return nil }
        var order = ReplayOrder()
        for page in pages {
            for message in try await footprints(tables.errors.messages(at: page), table) {
                order.add(rejected: message)
            }
        }
        if !options.skipsExpired {
            order.expire(before: zip(topic.starts, checkpoint.partitions).map { min($0, $1.next) })
        }
        var unread = try await start(at: order.rejected.values.filter { $0.failure == nil })
        let monitor = TopicMonitor(consumer, first: .init(ends: topic.ends, time: topic.time))
        var linker = TombstoneLinker()
        while !unread.isEmpty {
            monitor.refresh()
            _ = try monitor.survey()
            var batch = try await blocking { [consumer] in try consumer.poll() }
            for (partition, next) in batch.messages.map({ ($0.partition, $0.offset &+ 1) })
                + batch.ends.map({ ($0, $1) })
            where next >= checkpoint.partitions[partition].next {
                unread.remove(partition)
            }
            batch.messages.removeAll { !checkpoint.hasRead($0.place) }
            try checkpoint.verifyLastMessages(in: batch)
            if options.envelope == .debezium { linker.link(&batch) }
            for message in try await footprints(batch, table) { order.add(read: message) }
        }
        return order
    }

    /// Starts to read what may be later than one of the messages, and returns its partitions.
    private func start(at messages: [ReplayOrder.Footprint]) async throws -> Set<Int> {
        guard let time = messages.map({ $0.timestamp ?? 0 }).min() else { return [] }
        var offsets = checkpoint.partitions.map(\.next)
        if offsets.count > 1 {
            let found = try await blocking { [consumer, count = offsets.count] in
                try consumer.offsets(at: time, partitionCount: count)
            }
            for (partition, offset) in found.enumerated() {
                if offset >= 0 {
                    offsets[partition] = offset
                } else if try await tail(of: partition, reaches: time) {
                    offsets[partition] = topic.starts[partition]
                }
            }
        }
        for place in messages.map(\.place) {
            offsets[place.partition] = min(offsets[place.partition], place.offset)
        }
        offsets = zip(offsets, topic.starts).map { max($0, $1) }
        let partitions = offsets.indices.filter { offsets[$0] < checkpoint.partitions[$0].next }
        for partition in partitions {
            try consumer.start(partition: partition, at: offsets[partition])
        }
        return Set(partitions)
    }

    /// Whether one of a partition's last messages may be as late as a time.
    ///
    /// A broker that can't search by time gives the same answer as for an idle partition.
    private func tail(of partition: Int, reaches time: Int64) async throws -> Bool {
        let end: Int64 = checkpoint.partitions[partition].next
        let first: Int64 = max(end - Self.tailCount, topic.starts[partition])
        guard first < end else { return false }
        // A short partition is simply read.
        guard first > topic.starts[partition] else { return true }
        return try await blocking { [consumer, checkpoint] () throws -> Bool in
            var isReached: Bool = false
            try consumer.read(partition: partition, first..<end) { batch in
                try checkpoint.verifyLastMessages(in: batch)
                isReached = batch.messages.contains { ($0.timestamp ?? Int64.max) >= time }
                return !isReached
            }
            return isReached
        }
    }

    private func footprints(_ batch: MessageBatch, _ table: TableDefinition) async throws
        -> [ReplayOrder.Footprint]
    {
        guard
            var set = try await ChangeReader.read(
                batch, payloads, options, table, partitionCount: checkpoint.partitions.count)
        else {
            return try await footprints(batch.halves[0], table) + footprints(batch.halves[1], table)
        }
        var result = batch.messages.enumerated().map { index, message in
            ReplayOrder.Footprint(
                place: message.place, timestamp: message.timestamp,
                messageKey: message.key.map { Array(batch.bytes[$0]) },
                failure: set.rejections[index])
        }
        for index in set.truncations { result[index].truncates = true }
        let fields = table.key.map { table.schema.fields[$0] }
        func convert() throws -> JSONRowConverter.Conversion {
            try set.withRows {
                try options.keyConverter.convert($0, to: fields, key: Array(fields.indices))
            }
        }
        var keys = try convert()
        while !keys.flaws.isEmpty {
            for (row, _) in keys.flaws { result[set.changes[row].message].hasInvalidKey = true }
            set.reject(keys.flaws)
            keys = try convert()
        }
        // A key that the table generates is new.
        for (row, change) in set.changes.enumerated()
        where keys.omitted[row]?.count ?? 0 < fields.count {
            let key = TableDefinition.identity(of: row, keys.columns.filter { !$0.isNull(row) })
            if change.isDelete {
                result[change.message].deleted = key
            } else {
                result[change.message].upserted = key
            }
        }
        return result
    }
}
