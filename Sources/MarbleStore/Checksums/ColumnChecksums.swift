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

    init(position: Int, values: ArrayChecksums, dictionary: ArrayChecksums? = nil) {
        self.position = position
        self.values = values
        self.dictionary = dictionary
        breakEvenEntryCount = dictionary?.breakEvenRowCount ?? 0
        breakEvenRowCount = values.breakEvenRowCount + breakEvenEntryCount
    }

    func verifyAll() throws(ArrowError) {
        try values.verifyAll()
        try dictionary?.verifyAll()
    }

    func verify(_ rows: Range<Int>) throws(ArrowError) {
        try values.verify(rows)
        guard let dictionary else { return }
        guard rows.count <= breakEvenEntryCount else { return try dictionary.verifyAll() }
        for code in try values.codes(of: rows) { try dictionary.verify(code..<code + 1) }
    }
}
