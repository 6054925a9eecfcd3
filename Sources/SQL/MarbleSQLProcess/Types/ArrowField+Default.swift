package import MarbleArrow
internal import MarbleQuery
internal import MarbleSQLSyntax

extension ArrowField {
    /// The SQL expression whose value an `INSERT` gives the column if it specifies none; nil for null.
    package var sqlDefault: String? {
        get { defaultExpression }
        set { metadata["marble.default"] = newValue }
    }

    /// The default in parentheses, as it follows `DEFAULT` in a statement.
    package var enclosedDefault: String? { enclosed(sqlDefault) }

    /// The same for the expression of a generated column.
    package var enclosedGeneration: String? { enclosed(generation?.expression) }

    private func enclosed(_ expression: String?) -> String? {
        expression.map { text in
            // Earlier releases stored any text from a schema's metadata, which must stay inside the parentheses.
            let flaw: String =
                "the DEFAULT of column \"\(name)\" isn't an expression; change it with ALTER TABLE"
            return
                "(\(SQLText(expression: text)?.description ?? "error(\(flaw.sqlText))"))"
        }
    }
}

extension ArrowSchema {
    /// The statement that computes the generated columns in a table of DuckDB, if there are any.
    package func generating(in table: String) -> [String] {
        let assignments: [String] = fields.compactMap { field in
            field.enclosedGeneration.map { "\(field.name.sqlName) = \($0)" }
        }
        return assignments.isEmpty
            ? [] : ["UPDATE \(table) SET \(assignments.joined(separator: ", "))"]
    }

    /// The statements that give a table of DuckDB with these columns their defaults.
    package func settingDefaults(of table: String) -> [String] {
        zip(fields, HiddenNames.columnNames(of: self)).compactMap { field, name in
            field.enclosedDefault.map {
                "ALTER TABLE \(table) ALTER \(name.sqlName) SET DEFAULT \($0)"
            }
        }
    }
}
