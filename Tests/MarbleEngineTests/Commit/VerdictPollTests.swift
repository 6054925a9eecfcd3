import MarbleDB
import MarbleRaft
import MarbleReplication
import Testing

@testable import MarbleEngine

@Suite(.timeLimit(.minutes(5))) struct VerdictPollTests {
    private struct Failure: Error {}

    private static func hang() async throws { try await Task.sleep(for: .seconds(3600)) }

    /// Node 1 is the first holder of two shards, and nodes 2 and 3 hold one each. A node counts its ID in rows for each shard.
    private func poll(
        overdue: RaftNodeID?, beforeAnswer: @escaping @Sendable (RaftNodeID) async throws -> Void
    ) async -> (rowCount: Int?, unavailable: ShardSet) {
        let outcome = await VerdictPoll(
            writeCount: 1, localNode: 9, holders: { [1, RaftNodeID($0 + 2)] },
            ask: { holder, shards in
                try await beforeAnswer(holder)
                return [.accepted(rowCount: Int(holder) * shards.shards.count)]
            },
            waitUntilOverdue: { if $0 != overdue { try await Self.hang() } }
        ).outcome(for: .all(2))
        guard case .accepted(let count)? = outcome.verdicts[0] else {
            return (nil, outcome.unavailable)
        }
        return (count, outcome.unavailable)
    }

    @Test func `only one holder is asked if it answers in time`() async {
        let result = await poll(overdue: nil) { holder in #expect(holder == 1) }
        #expect(result.rowCount == 2 && result.unavailable.isEmpty)
    }

    @Test func `other holders answer for one that hangs`() async {
        let result = await poll(overdue: 1) { if $0 == 1 { try await Self.hang() } }
        #expect(result.rowCount == 5 && result.unavailable.isEmpty)
    }

    @Test func `a late answer counts alone if the others lack a shard`() async {
        let (failure, signal) = AsyncStream<Void>.makeStream()
        let result = await poll(overdue: 1) { holder in
            if holder == 1 { for await _ in failure {} }
            guard holder == 3 else { return }
            signal.finish()
            throw Failure()
        }
        #expect(result.rowCount == 2 && result.unavailable.isEmpty)
    }

    @Test(arguments: [false, true])
    func `a shard is unavailable once all its holders have failed`(isOverdue: Bool) async {
        let result = await poll(overdue: isOverdue ? 1 : nil) { if $0 != 3 { throw Failure() } }
        #expect(result.rowCount == 3 && result.unavailable == ShardSet(shard: 0))
    }

    @Test func `an overdue holder comes last until it answers or is forgotten`() {
        let now = ContinuousClock.now
        var overdue = OverdueHolders()
        for holder: RaftNodeID in [1, 2] { overdue.insert(holder, until: now + .seconds(1)) }
        #expect(overdue.ranked([1, 2, 3], now: now) == [3, 1, 2])
        overdue.remove(2)
        #expect(overdue.ranked([1, 2, 3], now: now) == [2, 3, 1])
        #expect(overdue.ranked([1, 2, 3], now: now + .seconds(1)) == [1, 2, 3])
    }
}
