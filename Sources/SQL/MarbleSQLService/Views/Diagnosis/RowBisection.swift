internal import MarbleArrow

/// Reduces a batch that causes an error to the few rows that are needed for it, with a logarithmic number of tests.
struct RowBisection {
    /// Whether some rows cause the error. An empty batch must not cause it.
    let fails: (ArrowRecordBatch) async throws -> Bool

    private static let rowCountMax: Int = 2

    /// Nil if the error needs more rows than a message can name, as the overflow of a sum may.
    func reduce(_ failing: ArrowRecordBatch) async throws -> ArrowRecordBatch? {
        var rows = failing
        while rows.rowCount > 1 {
            guard let half = try await failingHalf(of: rows) else {
                return try await combination(in: rows)
            }
            rows = half
        }
        return rows
    }

    private func failingHalf(of rows: ArrowRecordBatch) async throws -> ArrowRecordBatch? {
        let middle = rows.rowCount / 2
        for range in [0..<middle, middle..<rows.rowCount] {
            let half = rows.slice(offset: range.lowerBound, length: range.count)
            if try await fails(half) { return half }
        }
        return nil
    }

    /// Finds rows that fail only together, as in a self-join. The last row of the shortest failing prefix is one of them.
    private func combination(in rows: ArrowRecordBatch) async throws -> ArrowRecordBatch? {
        var needed: [ArrowRecordBatch] = []
        var failingCount = rows.rowCount
        while needed.count < Self.rowCountMax, failingCount > 0 {
            var passingCount = 0
            while failingCount - passingCount > 1 {
                let count = (passingCount + failingCount) / 2
                if try await fails(.concatenate([rows.slice(offset: 0, length: count)] + needed)) {
                    failingCount = count
                } else {
                    passingCount = count
                }
            }
            failingCount -= 1
            needed.insert(rows.slice(offset: failingCount, length: 1), at: 0)
            let together = try ArrowRecordBatch.concatenate(needed)
            if try await fails(together) { return together }
        }
        return nil
    }
}
