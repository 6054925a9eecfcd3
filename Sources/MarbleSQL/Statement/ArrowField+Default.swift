package import MarbleArrow

extension ArrowField {
    /// The SQL expression whose value an `INSERT` gives the column if it specifies none; nil for null.
    package var sqlDefault: String? {
        get { metadata["marble.default"] }
        set { metadata["marble.default"] = newValue }
    }
}

extension ArrowSchema {
    /// The statements that give a table of DuckDB with these columns their defaults.
    package func settingDefaults(of table: String) -> [String] {
        fields.compactMap { field in
            field.sqlDefault.map { text in
                // Earlier releases stored any text from a schema's metadata, which must stay inside the parentheses.
                let tokens = SQLTokens(text, keepsEnd: true)
                let isContained: Bool =
                    !tokens.isUnbalanced && !tokens.tokens.contains { $0.kind == .symbol(";") }
                let flaw: String =
                    "the DEFAULT of column \"\(field.name)\" isn't an expression; change it with ALTER TABLE"
                let value: String =
                    isContained ? tokens.text(tokens.tokens.indices) : "error(\(flaw.sqlText))"
                return "ALTER TABLE \(table) ALTER \(field.name.sqlName) SET DEFAULT (\(value))"
            }
        }
    }
}
