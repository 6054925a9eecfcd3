internal import Synchronization

/// Collects what concurrent writers send, and passes it on in rounds, as its `OutboxLane`s decide.
final class Outbox<Item: Sendable>: Sendable {
    /// Sends the items of a round, and calls `end` once all have their results.
    typealias Sender = @Sendable ([Item], _ end: @escaping @Sendable () -> Void) -> Void

    private struct State {
        /// Without the idle ones.
        var lanes: [UInt64: OutboxLane<Item>] = [:]
        var lastRound: UInt64 = 0
        var isTicking: Bool = false
    }

    private let node: NodeContext
    private let sender: Sender
    private let state = Mutex(State())

    init(_ node: NodeContext, sender: @escaping Sender) {
        (self.node, self.sender) = (node, sender)
    }

    /// - Parameter queue: the caller's. The items that its other pending jobs add share the round.
    func add(_ item: Item, byteCount: Int, lane: UInt64 = 0, on queue: (any SerialQueue)? = nil) {
        let (isDue, startsTicking): (Bool, Bool) = state.withLock { state in
            if state.lanes[lane, default: OutboxLane()].append(item, byteCount: byteCount) {
                return (true, false)
            }
            guard !state.isTicking else { return (false, false) }
            state.isTicking = state.lanes[lane]?.isWaiting == true
            return (false, state.isTicking)
        }
        if startsTicking { scheduleTick() }
        guard isDue else { return }
        if let queue { queue.execute { self.send(lane) } } else { send(lane) }
    }

    private func send(_ lane: UInt64) {
        let (items, round): ([Item], UInt64) = state.withLock { state in
            state.lastRound += 1
            let round: UInt64 = state.lastRound
            return (state.lanes[lane, default: OutboxLane()].take(round: round), round)
        }
        sender(items) { [self] in
            let isDue: Bool = state.withLock { state in
                defer { if state.lanes[lane]?.isIdle == true { state.lanes[lane] = nil } }
                return state.lanes[lane]?.endRound(round) == true
            }
            if isDue { send(lane) }
        }
    }

    private func scheduleTick() {
        // Where a round mostly waits for the network, overlapping rounds are faster, and cost little.
        let isDistant: Bool = node.hasDistantMembers
        node.runtime.after(isDistant ? .microseconds(500) : node.electionTimeout / 32) { [self] in
            let (due, isTicking): ([UInt64], Bool) = state.withLock { state in
                let due: [UInt64] = state.lanes.keys.sorted().filter {
                    state.lanes[$0]?.tick() == true
                }
                state.isTicking = state.lanes.values.contains { $0.isWaiting }
                return (due, state.isTicking)
            }
            for lane in due { send(lane) }
            if isTicking { scheduleTick() }
        }
    }
}

/// Ends a round after the last of its requests.
final class RequestCountdown: Sendable {
    private let openCount: Atomic<Int>
    private let end: @Sendable () -> Void

    init(_ count: Int, end: @escaping @Sendable () -> Void) {
        openCount = Atomic(count)
        self.end = end
    }

    func requestEnded() {
        if openCount.subtract(1, ordering: .acquiringAndReleasing).newValue == 0 { end() }
    }
}
