/// Detects that a resumed source has no message by which to recognize its topic, as after retention or compaction.
///
/// `KafkaCheckpoint.removeRepeats` compares the messages that remain. One of them suffices to identify the topic.
struct TopicVerification {
    private let partitions: [KafkaCheckpoint.Partition]
    /// The partitions that may still return their recorded message; empty once the outcome is known.
    private var awaited: Set<Int>

    init(resuming stored: KafkaCheckpoint?) {
        let partitions: [KafkaCheckpoint.Partition] = stored?.partitions ?? []
        self.partitions = partitions
        awaited = Set(partitions.indices.filter { partitions[$0].next > 0 })
    }

    /// Receives each batch with its repeats. Returns true once, if all partitions have resumed without their recorded message.
    mutating func becomesImpossible(with batch: MessageBatch) -> Bool {
        guard !awaited.isEmpty else { return false }
        for message in batch.messages {
            guard awaited.remove(message.partition) != nil else { continue }
            if message.offset == partitions[message.partition].last {
                awaited = []
                return false
            }
        }
        awaited.subtract(batch.ends.keys)
        return awaited.isEmpty
    }
}
