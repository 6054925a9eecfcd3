import MarbleArrow

/// Verifies single rows of one column of a file's batch, including their entries in its dictionary.
final class ColumnChecksums: Sendable {
    /// The column's position in the file.
    let position: Int
    /// The number of separate rows from which it is faster to verify the whole column.
    let breakEvenRowCount: Int
    private let values: ArrayChecksums
    private let dictionary: ArrayChecksums?
    private let breakEvenEntryCount: Int
    private let bitWidth: Int?
    private let offsetWidth: Int?

    init(position: Int, values: ArrayChecksums, dictionary: ArrayChecksums? = nil) {
        self.position = position
        self.values = values
        self.dictionary = dictionary
        (bitWidth, offsetWidth) = (values.bitWidth, values.plainOffsetWidth)
        breakEvenEntryCount = dictionary?.breakEvenRowCount ?? 0
        breakEvenRowCount = values.breakEvenRowCount + breakEvenEntryCount
    }

    func verifyAll() throws(ArrowError) {
        try values.verifyAll()
        try dictionary?.verifyAll()
    }

    func verify(_ rows: Range<Int>) throws(ArrowError) {
        try values.verify(rows)
        try verifyEntries(of: rows)
    }

    /// Verifies ranges in any order, or the whole column if that is faster.
    func verify(_ ranges: [Range<Int>]) throws(ArrowError) {
        if ranges.count > 2, let offsetWidth {
            return try values.verify(ranges, offsetWidth: offsetWidth)
        }
        guard ranges.count > 2, let bitWidth else {
            guard ranges.count <= breakEvenRowCount else { return try verifyAll() }
            for rows in ranges { try verify(rows) }
            return
        }
        try values.verify(ranges, bitWidth: bitWidth)
        guard let dictionary else { return }
        guard ranges.count <= breakEvenEntryCount else { return try dictionary.verifyAll() }
        for rows in ranges { try verifyEntries(of: rows) }
    }

    /// Verifies the dictionary's entries for some rows, whose codes have been verified.
    private func verifyEntries(of rows: Range<Int>) throws(ArrowError) {
        guard let dictionary else { return }
        guard rows.count <= breakEvenEntryCount else { return try dictionary.verifyAll() }
        for code in try values.codes(of: rows) { try dictionary.verify(code..<code + 1) }
    }
}
