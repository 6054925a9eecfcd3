internal import MarbleArrow
internal import Synchronization

/// What has been derived from recent SQL texts. It is emptied when it is full.
final class TextCache<Value: Sendable>: Sendable {
    private let state: Mutex<(values: [ExactText: Value], byteCount: Int)> = Mutex(([:], 0))

    /// A tree is far larger than its text.
    private let byteCountMax: Int = 256 << 10
    private let countMax: Int = 1000
    private let textByteCountMax: Int = 10_000

    subscript(text: String) -> Value? { state.withLock { $0.values[text.exact] } }

    func add(_ value: Value, for text: String) {
        guard text.utf8.count <= textByteCountMax else { return }
        state.withLock { state in
            if state.values.count >= countMax || state.byteCount > byteCountMax { state = ([:], 0) }
            state.values[text.exact] = value
            state.byteCount += text.utf8.count
        }
    }
}
