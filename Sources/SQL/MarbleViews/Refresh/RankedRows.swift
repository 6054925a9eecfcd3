internal import MarbleArrow
internal import MarbleStore

/// Ranks rows in memory by the bytes of their sort keys. The first column is the partition's key, and the second the sort key.
struct RankedRows {
    /// For each row, the first row of its partition.
    private let partitions: [Int32]
    private let order: ArrowArray

    init(_ rows: WeightedBatch) {
        order = rows.columns[1]
        partitions = DistinctRows.firstPositions(
            in: [rows.columns[0]], rowCount: rows.weights.count)
    }

    private func precedes(_ row: Int, _ other: Int) -> Bool {
        order.withBytes(at: row) { bytes in
            order.withBytes(at: other) { bytes.lexicographicallyPrecedes($0) }
        }
    }

    /// The first `boundCount` rows each bound one partition. Returns the other rows that don't follow their bound, counted from 0.
    func rows(within boundCount: Int) -> [Int] {
        (boundCount..<partitions.count).filter {
            partitions[$0] >= boundCount || !precedes(Int(partitions[$0]), $0)
        }.map { $0 - boundCount }
    }

    /// The later rows whose partition has one of the first rows, counted from 0.
    func rows(sharingPartitionsOf count: Int) -> [Int] {
        (count..<partitions.count).filter { partitions[$0] < count }.map { $0 - count }
    }

    /// The bounds up to which fewer than `limit` rows are known, and the rows of all other partitions, counted from 0.
    func depleted(boundCount: Int, limit: Int) -> (bounds: [Int], otherRows: [Int]) {
        var counts = [Int](repeating: 0, count: partitions.count)
        for row in rows(within: boundCount) { counts[Int(partitions[boundCount + row])] += 1 }
        let others = (boundCount..<partitions.count).filter {
            partitions[$0] >= boundCount || counts[Int(partitions[$0])] >= limit
        }
        return ((0..<boundCount).filter { counts[$0] < limit }, others.map { $0 - boundCount })
    }

    /// The first rows of each partition, ascending by position, and their ranks. Of tied rows, the earlier one comes first.
    func top(_ limit: Int) -> (rows: [Int], ranks: [Int64]) {
        // Each partition has a list of its best rows, from the worst of them to the first.
        var worst = [Int](repeating: -1, count: partitions.count)
        var (better, counts) = (worst, [Int](repeating: 0, count: partitions.count))
        for (row, first) in partitions.enumerated() {
            let partition = Int(first)
            var (previous, next) = (-1, worst[partition])
            while next >= 0, precedes(row, next) { (previous, next) = (next, better[next]) }
            better[row] = next
            if previous < 0 { worst[partition] = row } else { better[previous] = row }
            if counts[partition] < limit {
                counts[partition] += 1
            } else {
                worst[partition] = better[worst[partition]]
            }
        }
        var ranks = [Int64](repeating: 0, count: partitions.count)
        for var (row, rank) in zip(worst, counts) {
            while row >= 0 {
                ranks[row] = Int64(rank)
                (row, rank) = (better[row], rank - 1)
            }
        }
        return (ranks.indices.filter { ranks[$0] > 0 }, ranks.filter { $0 > 0 })
    }
}
