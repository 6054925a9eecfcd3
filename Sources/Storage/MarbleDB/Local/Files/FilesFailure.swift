import MarbleStore
import Synchronization

/// Whether files can be written now, as the last attempt of each kind of work has shown.
final class FilesFailure: Sendable {
    enum Work: CaseIterable {
        case sealing, merging, journaling
    }

    private struct State {
        var errors: [Work: StoreError] = [:]
        var observer: (@Sendable (StoreError?) -> Void)?

        var current: StoreError? { Work.allCases.lazy.compactMap { errors[$0] }.first }
    }

    private let state = Mutex(State())

    /// What keeps files from being written; nil if nothing does.
    var current: StoreError? { state.withLock { $0.current } }

    /// Calls `body` when files can't be written any more, with the reason, and with nil once they are again.
    func observe(_ body: @escaping @Sendable (StoreError?) -> Void) {
        state.withLock { $0.observer = body }
    }

    /// Notes how an attempt has ended.
    func set(_ error: StoreError?, of work: Work) {
        let (observer, current) = state.withLock { state in
            let before = state.current
            state.errors[work] = error
            let current = state.current
            return ((before == nil) == (current == nil) ? nil : state.observer, current)
        }
        observer?(current)
    }
}
