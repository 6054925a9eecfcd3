package import MarbleArrow
package import MarbleQuery

/// Finds the rows of a capture that meet a condition by their numbers in a scan, without repeating the scan.
package struct RowNumbering: Sendable {
    /// The matches of a chunk, the number of the first, and the position of the chunk among all live and dead rows.
    private var parts: [(matches: RowChunk, number: Int, position: Int)] = []
    private let schema: ArrowSchema

    package init(_ capture: TableCapture, schema: ArrowSchema, condition: RowCondition?)
        throws(StoreError)
    {
        self.schema = schema
        var (number, position): (Int, Int) = (0, 0)
        for case let chunk? in capture.chunks {
            defer { position += chunk.rowCount }
            if let condition, !condition.mayMatch(chunk.rows.statistics(of: condition.columns)) {
                continue
            }
            let matches: RowChunk = chunk.liveCount == 0 ? chunk : try chunk.selecting(condition)
            if matches.liveCount > 0 { parts.append((matches, number, position)) }
            number += matches.liveCount
        }
    }

    /// - Parameter numbers: ascending.
    private func steps(_ numbers: [Int]) -> [ScanStep] {
        var (rest, steps): (ArraySlice<Int>, [ScanStep]) = (numbers[...], [])
        for (index, part) in parts.enumerated()
        where rest.first ?? .max < part.number + part.matches.liveCount {
            var number: Int = part.number
            part.matches.forEachLiveRun { rows in
                while rest.first ?? .max < number + rows.count {
                    let row: Int = rows.lowerBound + rest.removeFirst() - number
                    if steps.last?.chunk == index, steps.last?.rows.upperBound == row {
                        steps[steps.count - 1].count += 1
                    } else {
                        steps.append(ScanStep(chunk: index, rows: row..<row + 1))
                    }
                }
                number += rows.count
            }
        }
        return steps
    }

    /// The positions of the rows with some ascending numbers, for `TableDraft.remove(at:)`.
    package func positions(of numbers: [Int]) -> [Int] {
        steps(numbers).flatMap { step in
            let start: Int = parts[step.chunk].position
            return start + step.rows.lowerBound..<start + step.rows.upperBound
        }
    }

    /// The rows with some ascending numbers; nil if there are several, and they are estimated to exceed a size.
    package func rows(_ numbers: [Int], byteCountMax: Int) throws(StoreError) -> ArrowRecordBatch? {
        let steps: [ScanStep] = steps(numbers)
        let byteCount: Int = steps.reduce(0) {
            $0 + $1.rows.count * parts[$1.chunk].matches.rows.rowByteCount
        }
        guard byteCount <= byteCountMax || numbers.count == 1 else { return nil }
        return try ScatteredRows(found: steps, columns: nil) { parts[$0].matches.rows }
            .gathered(schema: schema)
    }
}
