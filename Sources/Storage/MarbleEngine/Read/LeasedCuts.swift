internal import MarbleDB
internal import Synchronization

/// The watches and states that this node keeps for other nodes' reads. Each expires unless its gateway renews it.
final class LeasedCuts: Sendable {
    enum Cut: Sendable {
        case watch(TableWatch)
        case state(DatabaseState)
    }

    private struct State {
        var cuts: [UInt64: (cut: Cut, end: Instant)] = [:]
        var isSweeping = false
    }

    static let countMax = 4096
    /// How long a state is kept after its last renewal.
    static let leaseDuration = Duration.seconds(30)

    private let state = Mutex(State())
    private let watchDuration: Duration
    private let leaseDuration: Duration
    private let runtime: any EngineRuntime

    /// - Parameter watchDuration: how long a gateway may take to fix a watch.
    init(
        watchDuration: Duration, leaseDuration: Duration = LeasedCuts.leaseDuration,
        runtime: any EngineRuntime
    ) {
        (self.watchDuration, self.leaseDuration, self.runtime) = (
            watchDuration, leaseDuration, runtime
        )
    }

    /// Throws `resourceExhausted` at the limit.
    func open(_ id: UInt64, as cut: Cut) throws(EngineError) {
        let (isAdded, startsSweep) = state.withLock { state in
            guard state.cuts.count < Self.countMax else { return (false, false) }
            state.cuts[id] = (cut, end(of: cut))
            defer { state.isSweeping = true }
            return (true, !state.isSweeping)
        }
        guard isAdded else {
            throw EngineError(
                .resourceExhausted,
                "too many reads of other nodes use this node's shards (limit \(Self.countMax)); finish some reads or transactions, and try again",
                reason: .overloaded)
        }
        if startsSweep { sweepWhileNeeded() }
    }

    /// Extends a cut's lease, optionally with other contents. Returns nil if the cut has expired or been closed.
    @discardableResult
    func renew(_ id: UInt64, as replacement: Cut? = nil) -> Cut? {
        state.withLock { state in
            guard let former = state.cuts[id]?.cut else { return nil }
            let cut = replacement ?? former
            state.cuts[id] = (cut, end(of: cut))
            return former
        }
    }

    func close(_ id: UInt64) { _ = state.withLock { $0.cuts.removeValue(forKey: id) } }

    private func end(of cut: Cut) -> Instant {
        if case .watch = cut { runtime.now + watchDuration } else { runtime.now + leaseDuration }
    }

    private func sweepWhileNeeded() {
        let interval = min(watchDuration, leaseDuration) / 4
        runtime.after(interval) { [weak self] in
            if let self, sweep() { sweepWhileNeeded() }
        }
    }

    /// Releases the expired cuts. Returns whether any are left.
    private func sweep() -> Bool {
        let now = runtime.now
        // The cuts are freed outside of the lock.
        let (_, areLeft) = state.withLock { state in
            precondition(state.isSweeping, "only one sweep is scheduled")
            let expired = state.cuts.filter { $0.value.end <= now }
            for id in expired.keys { state.cuts[id] = nil }
            state.isSweeping = !state.cuts.isEmpty
            return (expired, state.isSweeping)
        }
        return areLeft
    }
}
