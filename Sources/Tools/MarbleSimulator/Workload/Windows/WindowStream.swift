/// The commits of the `WindowWorkload`, and their final results. Each commit is a function of its number, so the results are too.
///
/// Times are in microseconds since 1970.
struct WindowStream {
    /// The rows that one commit writes, and the keys that it deletes.
    typealias Commit = (written: [ModelRow], deleted: [ModelRow])

    static let windowSize: Int64 = 20_000_000
    static let delay: Int64 = 5_000_000

    let seed: UInt64

    static func window(of row: ModelRow) -> Int64 { row["t", default: 0] / windowSize * windowSize }

    static func value(of row: ModelRow) -> Int64 { row["b", default: 0] + row["c", default: 0] }

    /// It adds a punctual row and one that may be late, rewrites a recent row, and deletes an older one.
    func commit(_ number: Int64) -> Commit {
        var draws = WorkloadDraws(seed: seed &* 1_000_003 &+ UInt64(number), features: [])
        func row(_ key: Int64, secondsBehind: Int64) -> ModelRow {
            [
                "k": key, "t": (100 + 10 * number - secondsBehind) * 1_000_000,
                "b": 1 + draws.number(below: 9), "c": 10 * draws.number(below: 9),
            ]
        }
        let (behind, age) = (draws.number(below: 40), 2 + draws.number(below: 4))
        return (
            [
                row(2 * number, secondsBehind: 0), row(2 * number + 1, secondsBehind: behind),
                row(2 * number - 1, secondsBehind: behind / 2),
            ], [["k": 2 * (number - age)]]
        )
    }

    /// The final results of the windows that end by a time, with the window's start in `a` and the sum in `b`.
    func results(closedAt end: Int64) -> [ModelRow] {
        var (rows, results): ([Int64: ModelRow], [ModelRow]) = ([:], [])
        var (number, watermark): (Int64, Int64) = (0, 0)
        while watermark < end {
            number += 1
            let (written, deleted) = commit(number)
            for row in written { rows[row["k", default: 0]] = row }
            for row in deleted { rows[row["k", default: 0]] = nil }
            let next = max(watermark, (written.compactMap { $0["t"] }.max() ?? 0) - Self.delay)
            for (start, own) in Dictionary(grouping: rows.values, by: Self.window)
            where start + Self.windowSize > watermark && start + Self.windowSize <= min(next, end) {
                results.append(["a": start, "b": own.map(Self.value).reduce(0, +)])
            }
            watermark = next
        }
        return results.sorted { $0["a", default: 0] < $1["a", default: 0] }
    }
}
