package import MarbleArrow

extension ArrowRecordBatch {
    /// The rows of a result whose columns are strings.
    package var textRows: [[String?]] {
        (0..<rowCount).map { row in
            columns.map { if case .text(let text) = $0.value(at: row) { text } else { nil } }
        }
    }
}
