import MarbleArrow
import MarbleStore
import Testing

@Suite struct KeyMergeTests {
    typealias Row = StoreFixtures.Row

    /// Merges streams of batches, and returns the values in the result's last column and how many batches were fetched.
    private func merge(
        _ streams: [[[Row]]], isDescending: Bool = false, columns: [Int]? = nil, offset: Int = 0,
        limit: Int? = nil
    ) throws -> (values: [Int64], fetchedCount: Int) {
        var streams = streams.map { $0[...] }
        var merge = KeyMerge(
            streamCount: streams.count, schema: StoreFixtures.schema, keyColumns: [0],
            columns: columns, isDescending: isDescending, offset: offset, rowCountMax: limit,
            limit: StoreFixtures.limit)
        var (values, fetchedCount) = ([Int64](), 0)
        while true {
            switch try merge.next() {
            case .end: return (values, fetchedCount)
            case .fetch(let stream):
                fetchedCount += 1
                try merge.add(streams[stream].popFirst().map(StoreFixtures.batch), to: stream)
            case .rows(let rows):
                #expect((1...StoreFixtures.limit.rowCount).contains(rows.rowCount))
                #expect(rows.columns.count == columns?.count ?? 2)
                values += (0..<rows.rowCount).map {
                    rows.columns[rows.columns.count - 1].int64(at: $0)
                }
            }
        }
    }

    /// The keys have a common prefix of more than eight bytes.
    private func row(_ number: Int) -> Row {
        Row(key: "a long prefix \(100_000 + number)", value: Int64(number))
    }

    @Test(arguments: [false, true], 1...10 as ClosedRange<UInt64>)
    func `random streams are merged in key order`(isDescending: Bool, seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let numbers = isDescending ? Array((0..<1500).reversed()) : Array(0..<1500)
        var streams = [[[Row]]](repeating: [[]], count: Int.random(in: 1...6, using: &random))
        var stream = 0
        for number in numbers {
            if Int.random(in: 0..<Int(seed * seed), using: &random) == 0 {
                stream = Int.random(in: streams.indices, using: &random)
            }
            // Some batches stay empty.
            while Int.random(in: 0..<40, using: &random) == 0 { streams[stream].append([]) }
            streams[stream][streams[stream].count - 1].append(row(number))
        }
        streams.append([])
        for (offset, limit) in [(0, nil), (0, 0), (0, 1), (700, 333), (1499, 5), (2000, nil)] {
            let merged = try merge(
                streams, isDescending: isDescending, columns: offset == 0 ? nil : [1],
                offset: offset, limit: limit)
            let expected = numbers.dropFirst(offset).prefix(limit ?? .max).map { Int64($0) }
            #expect(merged.values == expected)
        }
    }

    @Test func `a batch is fetched only when the one before it has been merged`() throws {
        let streams = (0..<3).map { stream in
            (0..<50).map { batch in (0..<10).map { row((batch * 10 + $0) * 3 + stream) } }
        }
        let merged = try merge(streams, limit: 20)
        #expect(merged.values == Array(0..<20))
        #expect(merged.fetchedCount == 3)
    }
}
