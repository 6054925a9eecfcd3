package import MarbleDB
internal import Synchronization

/// A refresh that this node evaluates or commits, or that waits for a slot.
package struct RunningRefresh: Sendable {
    /// It counts from 1 in each process.
    package let id: Int
    package let view: MaterializedView
    package let startedAt: CommitTime
    package let isWaiting: Bool
}

/// Lists the refreshes of all rounds on a node, and has them wait as its `SlotQueue` decides.
final class RefreshSlots: Sendable {
    private struct State {
        var queue: SlotQueue
        var lastID: Int = 0
        var refreshers: [Int: ViewRefresher] = [:]
        var waiters: [Int: AsyncStream<Void>.Continuation] = [:]
    }

    /// The memory of the refreshes that have left their slots, and haven't committed.
    let waitingResults: WaitingResults = WaitingResults()
    private let node: NodeContext
    private let state: Mutex<State>

    init(_ node: NodeContext) {
        self.node = node
        let count = node.database.storage.budget.refreshCountMax
        state = Mutex(State(queue: SlotQueue(slotCount: count)))
    }

    /// By ID.
    var all: [RunningRefresh] {
        let (refreshers, queue) = state.withLock { ($0.refreshers, $0.queue) }
        return refreshers.sorted { $0.key < $1.key }.map { id, refresher in
            RunningRefresh(
                id: id, view: refresher.view, startedAt: refresher.started,
                isWaiting: queue.start(of: id) == nil)
        }
    }

    func refresher(_ id: Int) -> ViewRefresher? { state.withLock { $0.refreshers[id] } }

    /// Nil while the refresh waits.
    func runningTime(of id: Int) -> Duration? {
        state.withLock { $0.queue.start(of: id) }.map { node.runtime.now - $0 }
    }

    /// Requests a slot, which the caller must release. If none is free, the stream ends once the refresh has one.
    func request(for refresher: ViewRefresher, _ plan: RoundPlan.Member) -> (
        id: Int, admission: AsyncStream<Void>?
    ) {
        let count = node.database.storage.budget.refreshCountMax
        return state.withLock { state in
            state.lastID += 1
            let id = state.lastID
            state.refreshers[id] = refresher
            state.queue.slotCount = count
            state.queue.add(
                id, expecting: plan.expectedDuration,
                waitingSince: plan.deferral?.since ?? node.runtime.now)
            admit(&state)
            guard state.queue.start(of: id) == nil else { return (id, nil) }
            let (admission, waiter) = AsyncStream.makeStream(of: Void.self)
            state.waiters[id] = waiter
            return (id, admission)
        }
    }

    func noteCommitting(_ id: Int) { state.withLock { $0.queue.noteCommitting(id) } }

    /// Returns true if a quicker refresh has taken the slot, so that this one must stop.
    func offer(_ id: Int) -> Bool {
        state.withLock { state in
            admit(&state)
            guard let next = state.queue.displace(id, at: node.runtime.now) else { return false }
            state.waiters.removeValue(forKey: next)?.finish()
            return true
        }
    }

    func release(_ id: Int) {
        state.withLock { state in
            state.queue.remove(id)
            state.refreshers[id] = nil
            state.waiters[id] = nil
            admit(&state)
        }
    }

    private func admit(_ state: inout State) {
        while let id = state.queue.admit(at: node.runtime.now) {
            state.waiters.removeValue(forKey: id)?.finish()
        }
    }
}
