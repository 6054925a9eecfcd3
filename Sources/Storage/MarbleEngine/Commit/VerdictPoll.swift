internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication

/// Gets exactly one answer for each shard. If a holder fails or is overdue, it asks the next ones.
struct VerdictPoll: Sendable {
    /// The verdicts of all shards that have answered, with nil for a write that must wait for an earlier one; and the shards that
    /// haven't.
    typealias Outcome = (verdicts: [Verdict?], unavailable: ShardSet)

    private enum Event: Sendable {
        case answered([Verdict?]?)
        case overdue
        case othersAnswered(Outcome)
    }

    let writeCount: Int
    /// This node. Its check can't be cancelled, so it is never overdue.
    let localNode: RaftNodeID
    /// The holders of a shard, best first.
    let holders: @Sendable (_ shard: Int) -> [RaftNodeID]
    let ask: @Sendable (RaftNodeID, ShardSet) async throws -> [Verdict?]
    /// Starts with the call to a holder, and is cancelled when that ends.
    let waitUntilOverdue: @Sendable (RaftNodeID) async throws -> Void

    func outcome(for shards: ShardSet, excluding asked: [RaftNodeID] = []) async -> Outcome {
        var total: Outcome = (Array(repeating: .accepted(rowCount: 0), count: writeCount), [])
        var assigned: [RaftNodeID: ShardSet] = [:]
        for shard in shards.shards {
            if let holder = holders(shard).first(where: { !asked.contains($0) }) {
                assigned[holder, default: []][shard] = true
            } else {
                total.unavailable[shard] = true
            }
        }
        await withTaskGroup(of: Outcome.self) { tasks in
            for (holder, shards) in assigned.sorted(by: { $0.key < $1.key }) {
                tasks.addTask { await outcome(for: shards, from: holder, after: asked) }
            }
            for await part in tasks {
                total.unavailable.formUnion(part.unavailable)
                total.verdicts = zip(total.verdicts, part.verdicts).map { known, answer in
                    answer.flatMap { known?.merged(with: $0) }
                }
            }
        }
        precondition(total.unavailable.isSubset(of: shards), "only polled shards are unavailable")
        return total
    }

    /// An answer can't be divided by shard, so either the holder's counts or the others' do.
    private func outcome(for shards: ShardSet, from holder: RaftNodeID, after asked: [RaftNodeID])
        async -> Outcome
    {
        precondition(!asked.contains(holder), "a shard moves on to another holder")
        let result: Outcome? =
            holder == localNode
            ? await answer(of: holder, for: shards).map { ($0, []) }
            : await race(holder, for: shards, after: asked)
        if let result { return result }
        guard !Task.isCancelled else { return (Array(repeating: nil, count: writeCount), shards) }
        return await outcome(for: shards, excluding: asked + [holder])
    }

    /// Nil if the holder fails while no other is being asked. Those that lacked a piece earlier may have it by then.
    private func race(_ holder: RaftNodeID, for shards: ShardSet, after asked: [RaftNodeID]) async
        -> Outcome?
    {
        await withTaskGroup(of: Event?.self, returning: Outcome?.self) { tasks in
            defer { tasks.cancelAll() }
            tasks.addTask { .answered(await answer(of: holder, for: shards)) }
            tasks.addTask { (try? await waitUntilOverdue(holder)).map { .overdue } }
            var areOthersPending: Bool = false
            var hasFailed: Bool = false
            for await case let event? in tasks {
                switch event {
                case .answered(let verdicts?): return (verdicts, [])
                case .answered(nil):
                    guard areOthersPending else { return nil }
                    hasFailed = true
                case .overdue:
                    areOthersPending = true
                    tasks.addTask {
                        .othersAnswered(await outcome(for: shards, excluding: asked + [holder]))
                    }
                case .othersAnswered(let others):
                    if hasFailed || others.unavailable.isEmpty { return others }
                    areOthersPending = false
                }
            }
            return nil
        }
    }

    private func answer(of holder: RaftNodeID, for shards: ShardSet) async -> [Verdict?]? {
        let verdicts: [Verdict?]? = try? await ask(holder, shards)
        return verdicts?.count == writeCount ? verdicts : nil
    }
}
