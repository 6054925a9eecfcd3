/// Gives each tombstone the value of the message before it, if both have the same key. That is normally Debezium's delete event.
struct TombstoneLinker {
    /// The last message of each partition in earlier batches.
    private var earlier: [Int: MessageBatch] = [:]

    mutating func link(_ batch: inout MessageBatch) {
        var last: [Int: Int] = [:]
        for index in batch.messages.indices {
            let message = batch.messages[index]
            let position = last.updateValue(index, forKey: message.partition)
            guard message.value == nil,
                let previous = position.map({ batch.messages[$0] })
                    ?? earlier[message.partition].map({ batch.copy($0.messages[0], from: $0) }),
                batch.bytes[previous.key ?? 0..<0] == batch.bytes[message.key ?? 0..<0]
            else { continue }
            batch.messages[index].precedingValue = previous.value
            batch.messages[index].valueSchema = previous.valueSchema
        }
        for (partition, index) in last {
            var single = MessageBatch()
            single.append(MessageBatch(bytes: batch.bytes, messages: [batch.messages[index]]))
            earlier[partition] = single
        }
    }
}
