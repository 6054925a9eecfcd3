import Synchronization

/// The table files that are known to be damaged. The repair of each is retried until the file is replaced or removed.
package final class DamagedFiles: Sendable {
    private struct State {
        var names: Set<String> = []
        /// The files that have a task.
        var repairing: Set<String> = []
        var repair: (@Sendable (String) async -> Void)?
        var hasPeers: @Sendable () -> Bool = { false }
    }

    private let state = Mutex(State())

    private static let pauseMax: Duration = .seconds(60)

    package var names: Set<String> { state.withLock { $0.names } }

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
        _ = state.withLock { $0.names.insert(name) }
        startRepair(of: name)
    }

    func remove(_ name: String) { _ = state.withLock { $0.names.remove(name) } }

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
