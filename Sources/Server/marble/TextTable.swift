/// Rows of cells as lines with aligned columns.
struct TextTable {
    /// The first row is the head.
    var rows: [[String]]

    var lines: [String] {
        // The last column is as wide as its text.
        let widths = (rows.first ?? []).indices.dropLast().map { column in
            rows.map { $0[column].count }.max() ?? 0
        }
        return rows.map { row in
            let cells = zip(row, widths).map { text, width in
                text + String(repeating: " ", count: width - text.count)
            }
            return (cells + row.suffix(1)).joined(separator: "  ")
        }
    }
}
