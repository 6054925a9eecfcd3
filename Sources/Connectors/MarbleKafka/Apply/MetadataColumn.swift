internal import MarbleArrow

/// A property of a message that can be stored in a column.
package enum MetadataColumn: String, CaseIterable, Sendable {
    case partition, offset, timestamp, key

    var name: String { "_" + rawValue }

    var type: ArrowType {
        switch self {
        case .partition: .int32
        case .offset: .int64
        case .timestamp: .timestamp(.microsecond, timezone: "UTC")
        case .key: .binary
        }
    }

    func value(of message: MessageBatch.Message, in batch: MessageBatch) -> ArrowValue {
        switch self {
        case .partition: .int(Int64(message.partition))
        case .offset: .int(message.offset)
        case .timestamp: message.timestamp.map { .int($0 * 1000) } ?? .null
        case .key: message.key.map { .bytes(Array(batch.bytes[$0])) } ?? .null
        }
    }
}
