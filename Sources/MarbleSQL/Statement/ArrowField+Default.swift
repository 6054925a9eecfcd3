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
            field.sqlDefault.map {
                "ALTER TABLE \(table) ALTER \(field.name.sqlName) SET DEFAULT (\($0))"
            }
        }
    }
}
