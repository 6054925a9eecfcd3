internal import MarbleArrow

/// How far a file has been imported, encoded as a sequence number of its write session. Clusters store this encoding.
///
/// From the highest bits down, it holds the number of earlier imports (19 bits), a fingerprint of how the file is
/// interpreted (10 bits), and the number of rows written (34 bits).
package struct ImportPosition: Equatable {
    static let rowCountMax = (1 << 34) - 1

    private var repeatCount: Int64
    private var interpretation: Int64
    package var rowCount: Int

    package init(sequence: Int64) {
        repeatCount = sequence >> 44
        interpretation = sequence >> 34 & 0x3FF
        rowCount = Int(sequence) & Self.rowCountMax
    }

    /// The start of a file's first import; nil if the file has too many rows.
    init?(interpretation: String, rowCount: Int) {
        guard rowCount <= Self.rowCountMax else { return nil }
        repeatCount = 0
        self.interpretation = Int64("\(interpretation)\n\(rowCount)".fingerprint & 0x3FF)
        self.rowCount = 0
    }

    package var sequence: Int64 { repeatCount << 44 | interpretation << 34 | Int64(rowCount) }

    /// Whether both imports read the same rows from the file.
    package func agrees(with other: ImportPosition) -> Bool {
        interpretation == other.interpretation
    }

    /// This position in the import that follows `last`; nil if the sequence numbers are exhausted.
    package func following(_ last: ImportPosition) -> ImportPosition? {
        var next = self
        next.repeatCount = last.repeatCount + 1
        return next.repeatCount < 1 << 19 ? next : nil
    }
}
