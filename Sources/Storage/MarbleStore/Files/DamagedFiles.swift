import Synchronization

/// The table files that are known to be damaged. The repair of each is retried until the file is replaced or removed.
package final class DamagedFiles: Sendable {
    private struct State {
        var names: Set<String> = []
        /// The files that have a task.
        var repairing: Set<String> = []
        var repair: (@Sendable (String) async -> Void)?
        var hasPeers: @Sendable () -> Bool = { false }
        /// The files that no peer could supply; nil if the node doesn't continue without such files.
        var givenUp: Set<String>?
        /// Those among them with sectors that can't be read.
        var unreadable: Set<String> = []
    }

    private let state = Mutex(State())
    /// Spares every write the lock.
    private let hasNames: Atomic<Bool> = Atomic(false)

    private static let pauseMax: Duration = .seconds(60)

    package var names: Set<String> { state.withLock { $0.names } }

    package var isEmpty: Bool { !hasNames.load(ordering: .relaxed) }

    /// The damaged files of which no intact copy was found, and that the node continues without. Their repair is still
    /// retried.
    package var lost: Set<String> {
        let current: State = state.withLock { $0 }
        guard let givenUp = current.givenUp else { return [] }
        return current.hasPeers() ? givenUp : current.names
    }

    func isUnreadable(_ name: String) -> Bool { state.withLock { $0.unreadable.contains(name) } }

    /// Whether other nodes may have intact copies, so that damage is temporary.
    package var isRepairable: Bool { state.withLock { $0 }.hasPeers() }

    package func setPeers(exist: @escaping @Sendable () -> Bool) {
        state.withLock { $0.hasPeers = exist }
    }

    /// Sets what makes one attempt to repair a file.
    package func setRepair(_ repair: @escaping @Sendable (String) async -> Void) {
        state.withLock { $0.repair = repair }
        for name in names.sorted() { startRepair(of: name) }
    }

    func insert(_ name: String) {
        state.withLock { state in
            state.names.insert(name)
            hasNames.store(true, ordering: .relaxed)
        }
        startRepair(of: name)
    }

    /// Counts those of some files as `lost` that are still damaged. Before the first call, no file is lost.
    func giveUp(on names: Set<String>, unreadable: Set<String>) {
        state.withLock { state in
            state.givenUp = names.intersection(state.names).union(state.givenUp ?? [])
            state.unreadable.formUnion(unreadable.intersection(state.names))
        }
    }

    func remove(_ name: String) {
        state.withLock { state in
            state.names.remove(name)
            state.givenUp?.remove(name)
            state.unreadable.remove(name)
            hasNames.store(!state.names.isEmpty, ordering: .relaxed)
        }
    }

    private func startRepair(of name: String) {
        let found: State? = state.withLock {
            $0.repair != nil && $0.repairing.insert(name).inserted ? $0 : nil
        }
        guard let repair = found?.repair else { return }
        Task { [weak self] in
            var pause: Duration = .milliseconds(500)
            while self?.continuesRepair(of: name) == true {
                await repair(name)
                guard self?.continuesRepair(of: name) == true else { return }
                try? await Task.sleep(for: pause)
                pause = min(pause * 2, Self.pauseMax)
            }
        }
    }

    private func continuesRepair(of name: String) -> Bool {
        state.withLock { state in
            if !state.names.contains(name) { state.repairing.remove(name) }
            return state.names.contains(name)
        }
    }
}
