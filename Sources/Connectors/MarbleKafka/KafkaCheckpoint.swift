internal import MarbleConnector

/// The position of a Kafka source (`docs/formats/kafka.md`), and the checks that it belongs to a topic. It does no I/O.
struct KafkaCheckpoint: Codable, Sendable, Equatable {
    struct Partition: Codable, Sendable, Equatable {
        /// The first offset that has not been read.
        var next: Int64
        /// The offset and the hash of the last message. It is read again at each start, to detect a recreated topic.
        var last: Int64?
        var hash: UInt32?
    }

    static let currentVersion: Int = 1
    /// A position holds 64 KiB.
    static let partitionCountMax: Int = 1000

    var version: Int = currentVersion
    var cluster: String?
    var topic: String
    var table: String
    /// Whether the table has existed.
    var hasTable: Bool = false
    var partitions: [Partition]
    var rejections: RejectionWindow?
    /// The number of commits of replays. They advance no offset, but must change the position.
    var replays: UInt64?
    /// The messages that `--stop-on-rejections` has rejected since the last stored one.
    var provisional: [MessagePlace]?
    var notes: TopicNotes?

    /// A replay may store provisional rejections, so they must not be read again.
    mutating func countReplay() { (replays, provisional) = ((replays ?? 0) &+ 1, nil) }

    mutating func markProvisional(_ rejections: [Int: String], of batch: MessageBatch) {
        let stored = batch.messages.indices.last { rejections[$0] == nil }
        let earlier = stored == nil ? provisional ?? [] : []
        let places = earlier + batch.messages.dropFirst((stored ?? -1) + 1).map(\.place)
        provisional = places.isEmpty ? nil : places
    }

    /// Moves before the provisional rejections that have not expired, and returns them.
    mutating func withdrawRejections(retainedFrom starts: [Int64]) -> [MessagePlace] {
        let places = (provisional.take() ?? []).filter {
            hasRead($0) && $0.partition < starts.count && $0.offset >= starts[$0.partition]
        }
        for place in places.reversed() {
            partitions[place.partition] = Partition(next: place.offset)
        }
        rejections?.removeLast(places.count)
        return places
    }

    func hasRead(_ place: MessagePlace) -> Bool {
        partitions.indices.contains(place.partition) && place.offset >= 0
            && place.offset < partitions[place.partition].next
    }

    var summary: String {
        partitions.enumerated().map { "\($0):\($1.next)" }.joined(separator: " ")
    }

    func backlog(ends: [Int64]) -> UInt64 {
        zip(ends, partitions).reduce(0) { $0 &+ UInt64(clamping: $1.0 &- $1.1.next) }
    }

    func check(_ options: KafkaOptions) throws {
        guard version == Self.currentVersion else {
            throw ConnectorError(
                "the source \"\(options.name)\" was written by a later release; upgrade marble")
        }
        guard topic == options.topic, table == options.table else {
            throw ConnectorError(
                "the source \"\(options.name)\" loads topic \"\(topic)\" into table \"\(table)\"; choose another --name, or start over with --remove"
            )
        }
    }

    /// Adds new partitions, and checks that all offsets exist. Returns a warning for each range that it skips.
    mutating func reconcile(with found: TopicState, skipsExpired: Bool) throws -> [String] {
        if let cluster, let other = found.cluster, cluster != other {
            throw diverged("the Kafka cluster's ID is \(other) instead of \(cluster)")
        }
        guard found.ends.count >= partitions.count else {
            throw diverged("it has \(found.ends.count) partitions instead of \(partitions.count)")
        }
        partitions += repeatElement(Partition(next: 0), count: found.ends.count - partitions.count)
        var warnings: [String] = []
        for (index, partition) in partitions.enumerated() {
            guard partition.next <= found.ends[index] else {
                throw diverged(
                    "partition \(index) ends at offset \(found.ends[index]), before the stored offset \(partition.next)"
                )
            }
            guard partition.next < found.starts[index] else { continue }
            let loss: String =
                "offsets \(partition.next) to \(found.starts[index] - 1) of partition \(index) of topic \"\(topic)\" are no longer retained"
            guard skipsExpired else {
                throw ConnectorError(
                    "\(loss); to accept their loss and continue, run the command once with --skip-expired"
                )
            }
            warnings.append("warning: \(loss), and are skipped")
            partitions[index] = Partition(next: found.starts[index])
        }
        return warnings
    }

    /// Removes the messages that precede this checkpoint, and throws unless they are the recorded ones.
    func removeRepeats(from batch: inout MessageBatch) throws {
        let repeats: [MessageBatch.Message] = batch.messages.filter {
            $0.offset < partitions[$0.partition].next
        }
        for message in repeats {
            let partition: Partition = partitions[message.partition]
            guard message.offset == partition.last, batch.hash(of: message) == partition.hash else {
                throw diverged(
                    "partition \(message.partition) has another message at offset \(message.offset)"
                )
            }
        }
        if !repeats.isEmpty {
            batch.messages.removeAll { $0.offset < partitions[$0.partition].next }
        }
    }

    /// Throws if a partition's last message has changed since it was read.
    func verifyLastMessages(in batch: MessageBatch) throws {
        var last = batch
        last.messages.removeAll { $0.offset != partitions[$0.partition].last }
        try removeRepeats(from: &last)
    }

    mutating func advance(over batch: MessageBatch) {
        for message in batch.messages.reversed()
        where message.offset >= partitions[message.partition].next {
            partitions[message.partition] = Partition(
                next: message.offset &+ 1, last: message.offset, hash: batch.hash(of: message))
        }
        for (index, end) in batch.ends { partitions[index].next = max(partitions[index].next, end) }
    }

    func diverged(_ evidence: String) -> ConnectorError {
        ConnectorError(
            "topic \"\(topic)\" was recreated or truncated, or is another one: \(evidence). Check the brokers' address, or start over with --remove"
        )
    }
}
