internal import MarbleArrow
internal import MarbleFiles

/// What the messages of a batch do to a table, as JSON rows.
struct ChangeSet: Sendable {
    struct Change: Sendable {
        /// The position in the batch.
        var message: Int
        var isDelete: Bool
        var text: Range<Int>
    }

    var text: RowText = RowText()
    var changes: [Change] = []
    /// The positions of the messages that empty the table.
    var truncations: [Int] = []
    /// The reasons, by position in the batch.
    var rejections: [Int: String] = [:]
    /// The columns whose types need no inference.
    var declared: [ArrowField] = []
    /// Whether objects can have more fields than their schema declares.
    var hasOpenObjects: Bool = false
    var key: [String] = []

    func withRows<Result>(_ body: ([JSONRowConverter.Row]) throws -> Result) rethrows -> Result {
        try text.bytes.withUnsafeBytes { bytes in
            try body(
                changes.map {
                    JSONRowConverter.Row(Bytes(rebasing: bytes[$0.text]), isKey: $0.isDelete)
                })
        }
    }

    /// Removes all changes of the rows' messages.
    mutating func reject(_ flaws: [(row: Int, reason: String)]) {
        for flaw in flaws { rejections[changes[flaw.row].message] = flaw.reason }
        changes = changes.filter { rejections[$0.message] == nil }
    }
}
