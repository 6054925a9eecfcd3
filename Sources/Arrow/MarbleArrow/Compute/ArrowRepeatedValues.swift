/// The different values of a text or binary column in which few repeat often, and which of them each row has.
package struct ArrowRepeatedValues: Sendable {
    /// For each row, the position of its value in `firstRows`.
    package let codes: [UInt16]
    /// The rows where each value, null included, comes for the first time.
    package let firstRows: [Int]

    /// Most columns whose values don't repeat show that in so many rows.
    private static let sampleRowCount = 4096

    /// Nil if the column has more different values than `valueCountMax`, and where it is of another type.
    package init?(_ array: ArrowArray, valueCountMax: Int) {
        precondition(valueCountMax > 0 && valueCountMax <= Int(UInt16.max), "codes have 16 bits")
        switch array.layout {
        case .variable32, .variable64, .view: break
        default: return nil
        }
        let sample = array.slice(offset: 0, length: min(array.length, Self.sampleRowCount))
        guard ArrowDistinctValues(sample).count <= valueCountMax else { return nil }
        let values = ArrowDistinctValues(array)
        guard values.count <= valueCountMax else { return nil }
        codes = values.numbers.map { UInt16($0) }
        var firstRows: [Int] = []
        // Numbers count in the order in which values first appear.
        for (row, number) in values.numbers.enumerated() where number == firstRows.count {
            firstRows.append(row)
        }
        self.firstRows = firstRows
    }
}
