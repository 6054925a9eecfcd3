import MarbleQuery
import Synchronization

/// Keeps the decoded form of one JSON text that is read far more often than it is replaced.
final class DecodedJSON: Sendable {
    private let known: Mutex<(any Sendable)?> = Mutex(nil)

    /// Nil if the text is empty or malformed. Every call must pass the same text.
    func value<Value: Decodable & Sendable>(of text: String, as type: Value.Type) -> Value? {
        guard !text.isEmpty else { return nil }
        if let value = known.withLock({ $0 }) as? Value { return value }
        guard let value = Value(jsonText: text) else { return nil }
        known.withLock { $0 = value }
        return value
    }
}
