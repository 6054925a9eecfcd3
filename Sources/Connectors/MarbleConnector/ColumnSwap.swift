internal import MarbleJSON

/// Views have followed renamed columns, and other columns have taken the former names. Only the user knows which ones are meant.
package struct ColumnSwap {
    package let symptom: String

    package static let remedy: String =
        "define those views again with CREATE OR REPLACE MATERIALIZED VIEW, with the present names of the columns that they should read"

    /// Nil without columns.
    ///
    /// - Parameter columns: see `TargetUsage.swappedColumns`.
    package init?(table: String, columns: [String]) {
        guard !columns.isEmpty else { return nil }
        let list = columns.map { JSONValue.quoted($0) }.joined(separator: ", ")
        symptom =
            "views of table \(JSONValue.quoted(table)) still read the renamed \(list), although another column has taken the former name"
    }

    /// A line for a command's output.
    package var warning: String { "warning: \(symptom); \(Self.remedy)" }
}
