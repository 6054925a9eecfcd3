typealias Bytes = UnsafeRawBufferPointer

struct MessagePlace: Codable, Hashable, Sendable {
    var partition: Int
    var offset: Int64
}

/// Consecutive messages, in the order of each partition.
struct MessageBatch: Sendable {
    /// Limits the effect of a replayed message.
    enum Restriction: Sendable, Equatable {
        case rejected(String)
        case onlyUpsert, onlyDelete
    }

    struct Message: Sendable {
        var partition: Int
        var offset: Int64
        /// Milliseconds since 1970.
        var timestamp: Int64?
        /// Ranges of `bytes`; nil is Kafka's null.
        var key: Range<Int>?
        var value: Range<Int>?
        /// The headers with the schemas' identifiers.
        var keySchema: Range<Int>?
        var valueSchema: Range<Int>?
        /// See `TombstoneLinker`. `valueSchema` belongs to this value.
        var precedingValue: Range<Int>?
        /// Whether the key or the value exceeds `partByteCountMax`, and only its beginning is kept.
        var isTruncated: Bool
        var restriction: Restriction?

        var place: MessagePlace { MessagePlace(partition: partition, offset: offset) }
    }

    static let partByteCountMax: Int = 8 << 20
    static let byteCountMax: Int = 3 << 20
    static let messageCountMax: Int = 50_000
    /// Those that a column can hold.
    static let timestamps: Range<Int64> = 0..<Int64.max / 1000

    var bytes: [UInt8] = []
    var messages: [Message] = []
    /// The ends that partitions have reached. Transaction markers and aborted messages may precede them.
    var ends: [Int: Int64] = [:]

    var isFull: Bool { bytes.count >= Self.byteCountMax || messages.count >= Self.messageCountMax }

    var halves: [MessageBatch] { divided(at: messages.count / 2) }

    func divided(at middle: Int) -> [MessageBatch] {
        [
            MessageBatch(bytes: bytes, messages: Array(messages[..<middle])),
            MessageBatch(bytes: bytes, messages: Array(messages[middle...]), ends: ends),
        ]
    }

    mutating func store(_ start: UnsafeRawPointer?, count: Int) -> Range<Int>? {
        start.map { store(Bytes(start: $0, count: min(count, Self.partByteCountMax))) }
    }

    mutating func store(_ part: some Collection<UInt8>) -> Range<Int> {
        let first = bytes.count
        bytes.append(contentsOf: part)
        return first..<bytes.count
    }

    /// Copies only the bytes that the other batch's messages use.
    mutating func append(_ other: MessageBatch) {
        for message in other.messages { messages.append(copy(message, from: other)) }
        ends.merge(other.ends, uniquingKeysWith: max)
    }

    /// Stores the bytes of another batch's message, and returns the message with its new ranges.
    mutating func copy(_ message: Message, from other: MessageBatch) -> Message {
        var copy = message
        for part in [\Message.key, \.value, \.keySchema, \.valueSchema, \.precedingValue] {
            copy[keyPath: part] = message[keyPath: part].map { store(other.bytes[$0]) }
        }
        return copy
    }

    /// FNV-1a of the timestamp, and the first KiB of the key and of the value. Positions store it.
    func hash(of message: Message) -> UInt32 {
        let parts: [UInt8] = [message.key, message.value].flatMap {
            bytes[$0 ?? 0..<0].prefix(1024)
        }
        return FNV.hash(Array(String(message.timestamp ?? -1).utf8) + parts)
    }
}
