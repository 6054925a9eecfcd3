import MarbleArrow
import MarbleStore
import Testing

@Suite struct PartitioningTests {
    /// The columns `text`, `id` and the row's number.
    private static func batch(ids: [Int64], texts: [String]? = nil) -> ArrowRecordBatch {
        var rows = ArrowRecordBatchBuilder(
            schema: ArrowSchema([
                ArrowField("text", .utf8), ArrowField("id", .int64), ArrowField("row", .int64),
            ]))
        for (row, id) in ids.enumerated() {
            rows.columns[0].append(texts?[row] ?? "user-\(id)")
            rows.columns[1].append(id)
            rows.columns[2].append(Int64(row))
        }
        return rows.finish()
    }

    private static func shards(
        of batch: ArrowRecordBatch, key: [Int], mask: UInt16, count: Int
    ) throws -> [Int] {
        var shards = [Int](repeating: -1, count: batch.rowCount)
        for piece in try Partitioning(keyMask: mask, shardCount: count).split(
            batch, keyColumns: key)
        {
            for row in 0..<piece.rows.rowCount {
                shards[Int(piece.rows.columns[2].int64(at: row))] = piece.shard
            }
        }
        return shards
    }

    /// Stored tables depend on these values. They were computed by a separate implementation in Python.
    @Test(
        arguments: [
            ([1], 1, 12, [8, 8, 3, 10, 1, 11, 0, 6, 1, 7]),
            ([1], 1, 64, [42, 42, 18, 58, 9, 63, 3, 35, 10, 39]),
            ([1, 0], 1, 64, [13, 36, 18, 11, 43, 3, 24, 31, 57, 39]),
            ([0, 1], 2, 12, [2, 6, 3, 2, 8, 0, 4, 5, 10, 7]),
            ([0], 1, 64, [37, 60, 14, 30, 21, 1, 10, 2, 52, 10]),
            ([0, 1], 1, 64, [37, 56, 33, 22, 21, 40, 10, 15, 35, 5]),
            ([0, 1], 3, 64, [5, 6, 63, 23, 39, 56, 52, 42, 8, 27]),
        ] as [([Int], UInt16, Int, [Int])])
    func `keys have fixed shards`(key: [Int], mask: UInt16, count: Int, expected: [Int]) throws {
        let batch = Self.batch(
            ids: [0, 7, 8, 16, -1, 65_535, 65_536, 1_234_567_890_123, .max, .min],
            texts: [
                "", "a", "eu", "sixsix", "seven77", "a\0b", "zürich", "fourteen bytes",
                "a text of more than 24 bytes", "z",
            ])
        #expect(try Self.shards(of: batch, key: key, mask: mask, count: count) == expected)
    }

    @Test(
        arguments: [1, 8, 12, 1000, 1024, 1 << 16, 1_000_000, 1 << 32] as [Int64],
        [[1], [0], [1, 0]])
    func `keys at regular distances are spread evenly`(distance: Int64, key: [Int]) throws {
        let batch = Self.batch(ids: (0..<6000).map { $0 * distance })
        let shards = try Self.shards(of: batch, key: key, mask: 1, count: 12)
        let counts = (0..<12).map { shard in shards.count { $0 == shard } }
        // For random keys, the standard deviation is 21.
        #expect(counts.allSatisfy { (400...600).contains($0) }, "\(counts)")
    }

    @Test(arguments: [0, 1, 5, 2000])
    func `a split keeps every row once, in order, and omits empty pieces`(rowCount: Int) throws {
        let ids = (0..<Int64(rowCount) + 3).map { $0 * $0 % 701 }
        let batch = Self.batch(ids: ids).slice(offset: 3, length: rowCount)
        let pieces = try Partitioning(keyMask: 1, shardCount: 12).split(batch, keyColumns: [1])
        var seen: [Int] = []
        for rows in pieces.map(\.rows) {
            let numbers = (0..<rows.rowCount).map { Int(rows.columns[2].int64(at: $0)) }
            #expect(!numbers.isEmpty && numbers == numbers.sorted())
            #expect(
                numbers.indices.map { rows.columns[1].int64(at: $0) } == numbers.map { ids[$0] })
            #expect(
                numbers.indices.map { rows.columns[0].string(at: $0) }
                    == numbers.map { "user-\(ids[$0])" })
            seen += numbers
        }
        #expect(seen.sorted() == Array(3..<rowCount + 3))
        #expect(Set(pieces.map(\.shard)).count == pieces.count)
    }
}
