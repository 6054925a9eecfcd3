internal import Foundation
internal import Synchronization

/// Names each write, so that one that is repeated takes effect once (`docs/usage/writing.md`, Sessions).
///
/// A session is one write's at a time: so its sequences come in order, however many writes are under way.
final class WriteSessions: Sendable {
    struct Session: Sendable {
        var name: String
        var sequence: UInt64 = 0
    }

    private let name = UUID().uuidString
    private let state = Mutex((idle: [Session](), count: 0))

    func take() -> Session {
        state.withLock { state in
            if let session = state.idle.popLast() { return session }
            state.count += 1
            return Session(name: "\(name)-\(state.count)")
        }
    }

    /// Takes a session back whose sequence was used.
    func giveBack(_ session: Session) {
        var session = session
        session.sequence += 1
        state.withLock { $0.idle.append(session) }
    }
}
