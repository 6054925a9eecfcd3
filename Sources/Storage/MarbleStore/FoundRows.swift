package import MarbleArrow

/// The rows of a capture that a search has found. They are copied in parts, so a large result needs little memory.
package struct FoundRows {
    private let capture: TableCapture
    /// Ranges of rows, in the order of the chunks.
    private var steps: ArraySlice<ScanStep> = []
    package private(set) var rowCount: Int = 0

    private static let partByteCount: Int = 4 << 20

    /// - Parameter rows: by the places of the chunks; ascending, without repetitions.
    init(_ rows: [[Int]], in capture: TableCapture) {
        self.capture = capture
        var steps: [ScanStep] = []
        for (place, own) in rows.enumerated() where !own.isEmpty {
            let countMax = Self.partByteCount / (capture.rows(at: place).rowByteCount + 1)
            var step = ScanStep(source: Int32(place), start: Int32(own[0]), count: 1)
            for row in own.dropFirst() {
                if row == step.rows.upperBound, step.count < countMax {
                    step.count += 1
                } else {
                    steps.append(step)
                    step = ScanStep(source: Int32(place), start: Int32(row), count: 1)
                }
            }
            steps.append(step)
            rowCount += own.count
        }
        self.steps = steps[...]
    }

    /// Some columns of the next rows; nil after the last ones.
    package mutating func next(columns: [Int], of schema: ArrowSchema) throws(StoreError)
        -> ArrowRecordBatch?
    {
        var (count, byteCount) = (0, 0)
        var (place, rowByteCount) = (-1, 0)
        for step in steps {
            guard byteCount < Self.partByteCount else { break }
            if step.chunk != place {
                (place, rowByteCount) = (step.chunk, capture.rows(at: step.chunk).rowByteCount + 1)
            }
            count += 1
            byteCount += Int(step.count) * rowByteCount
        }
        guard count > 0 else { return nil }
        let part = Array(steps.prefix(count))
        steps = steps.dropFirst(count)
        return try ScatteredRows(found: part, columns: columns, in: capture.rows(at:))
            .gathered(schema: schema.select(columns))
    }
}
