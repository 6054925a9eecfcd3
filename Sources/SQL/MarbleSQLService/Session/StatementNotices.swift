internal import Synchronization

/// Collects the warnings of one statement for its `SQLOutcome`.
final class StatementNotices: Sendable {
    private let messages: Mutex<[String]> = Mutex([])

    var all: [String] { messages.withLock { $0 } }

    func add(_ message: String) { messages.withLock { $0.append(message) } }
}
