import MarbleArrow
import MarbleRaft
import MarbleReplication
import Testing

@testable import MarbleDB

/// Completing changes with the rows of other nodes, and retaining changes for those nodes.
@Suite struct ChangeWindowTests {
    private let schema = ArrowSchema([ArrowField("id", .int64)])

    /// A change with one row in each piece, as a node without the `missing` shards has it.
    private func change(
        _ index: RaftIndex, _ pieces: [(shard: Int, id: Int64)], missing: [Int] = [],
        byteCount: Int = 100
    ) throws -> TableChange {
        let own = pieces.filter { !missing.contains($0.shard) }
        let batches = try own.map {
            try ArrowRecordBatch(schema: schema, columns: [ArrowArray([$0.id])])
        }
        var change = TableChange(
            index: index, operation: .upsert, batches: batches, byteCount: byteCount)
        change.batchShards = own.map(\.shard)
        change.missingShards = ShardSet(shards: missing)
        return change
    }

    private func supplied(by changes: [TableChange], _ gap: ChangeGap) throws -> [ShardChange] {
        try zip(ChangeID.of(changes), changes).compactMap {
            try ShardChange($1, id: $0, shards: gap.shards, columns: schema)
        }
    }

    @Test func `several nodes complete a window, and no row is repeated`() throws {
        func changes(missing: [[Int]]) throws -> [TableChange] {
            [
                try change(5, [(0, 1), (1, 2), (1, 3), (2, 4)], missing: missing[0]),
                try change(5, [(0, 5), (2, 6)], missing: missing[1]),
                try change(7, [(1, 7), (2, 8)], missing: missing[2]),
            ]
        }
        var window = ChangeWindow(try changes(missing: [[0, 1], [0], [2]]), after: 4, through: 9)
        let gap = try #require(window.gap)
        #expect(gap == ChangeGap(entries: 5...7, shards: .all(3)))
        // This node received shard 1 between the two entries.
        window.fill(with: try supplied(by: changes(missing: [[1], [], []]), gap))
        #expect(window.gap == ChangeGap(entries: 5...5, shards: ShardSet(shard: 1)))
        window.fill(with: try supplied(by: changes(missing: [[], [], []]), gap))
        #expect(window.gap == nil)
        let ids = window.changes.map { $0.batchesInShardOrder.map { $0.columns[0].int64(at: 0) } }
        #expect(ids == [[1, 2, 3, 4], [5, 6], [7, 8]])
    }

    private func retainedIndexes(
        holdDuration: Duration, byteCounts: [Int]
    ) throws -> [RaftIndex]? {
        let feed = ChangeFeed(byteCountMax: 1000)
        feed.begin(1, at: 0, isNew: true)
        feed.hold([1: 0], for: 2, until: .now + holdDuration)
        for (index, byteCount) in zip(RaftIndex(1)..., byteCounts) {
            feed.add(try change(index, [], byteCount: byteCount), to: 1)
            feed.publish(through: index)
        }
        return feed.retainedChanges(of: 1, in: 1...100)?.map(\.index)
    }

    @Test func `a hold retains four times the budget, and the last entry`() throws {
        let hour = Duration.seconds(3600)
        #expect(try retainedIndexes(holdDuration: hour, byteCounts: [1500, 1500]) == [1, 2])
        #expect(try retainedIndexes(holdDuration: hour, byteCounts: [1500, 1500, 1500]) == [2, 3])
        #expect(try retainedIndexes(holdDuration: hour, byteCounts: [1500, 50_000]) == [2])
    }

    @Test func `the held last entries of several tables are limited without a lease`() throws {
        let feed = ChangeFeed(byteCountMax: 1000)
        feed.setLease { _ in 0 }
        feed.hold([1: 0, 2: 0, 3: 0], for: 2, until: .now + .seconds(3600))
        for table in 1...3 as ClosedRange<UInt64> {
            feed.add(try change(table, [], byteCount: 100 << 20), to: table)
            feed.publish(through: table)
        }
        for _ in 0..<3 { feed.trim() }
        let kept = (1...3 as ClosedRange<UInt64>).filter { feed.reachesBack(to: 0, of: $0) }
        #expect(kept.count == 1)
    }

    @Test func `parts keep the order of the rows, and end only at complete entries`() throws {
        let changes = try [
            change(5, [(1, 3), (0, 1), (0, 2)], byteCount: 24),
            change(7, [(0, 4), (1, 5)], byteCount: 17), change(8, [(0, 6)], byteCount: 8),
        ]
        let parts = ChangeWindow(changes, after: 2, through: 9).parts(byteCountMax: 16)
        let ids: [[Int64]] = parts.map { part in
            part.changes.flatMap(\.batchesInShardOrder).map { $0.columns[0].int64(at: 0) }
        }
        #expect(ids == [[1, 2], [3, 4], [5, 6]])
        #expect(parts.map(\.start) == [2, 2, 5])
        #expect(parts.map(\.end) == [2, 5, 9])
    }

    @Test func `an expired hold retains nothing`() throws {
        #expect(try retainedIndexes(holdDuration: .seconds(-1), byteCounts: [1500, 1500]) == [])
    }
}
