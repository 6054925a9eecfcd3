internal import MarbleQuery

/// Reads the foreign keys of a table, and refuses those that would have to be enforced.
struct ForeignKeyReader {
    let input: DefinitionCursor
    /// The stored name.
    let table: String
    /// Its name in a `CREATE TABLE`, under which the search path doesn't find it yet.
    var createdAs: [String] = []

    /// `[CONSTRAINT name] FOREIGN KEY (…) REFERENCES …`; nil for another item, at whose start the cursor then is.
    func constraint(_ item: Range<Int>) throws(SQLError) -> ForeignKey? {
        input.position = item.lowerBound
        guard let name = takeName(before: "FOREIGN", "KEY") else { return nil }
        let columns = try takeColumns()
        if !columns.isEmpty, input.skip("REFERENCES") {
            let key = try references(name, columns)
            if input.position == item.upperBound { return key }
        }
        throw .syntax(
            "expected FOREIGN KEY (columns) REFERENCES table (columns) NOT ENFORCED, but found \(input.tokens[item])"
        )
    }

    /// `[CONSTRAINT name] REFERENCES …` in a column's definition; nil for another clause.
    func clause(of column: String) throws(SQLError) -> ForeignKey? {
        guard let name = takeName(before: "REFERENCES") else { return nil }
        return try references(name, [column])
    }

    private func references(_ name: String, _ columns: [String]) throws(SQLError) -> ForeignKey {
        let parts = try input.takeParts("a table name after REFERENCES")
        let referenced = try takeColumns()
        let defaults: [[String]] = [
            ["MATCH", "SIMPLE"], ["ON", "DELETE", "NO", "ACTION"],
            ["ON", "UPDATE", "NO", "ACTION"], ["NOT", "DEFERRABLE"], ["INITIALLY", "IMMEDIATE"],
        ]
        var isDeclaration: Bool = false
        repeat {
            if input.skip("NOT", "ENFORCED") { isDeclaration = true }
        } while defaults.contains(where: { input.tokens.skip($0, at: &input.position) })
        guard !input.isAt("ON", "MATCH", "DEFERRABLE", "INITIALLY") else {
            throw .unsupported(
                "a FOREIGN KEY (REFERENCES) with an action, MATCH or DEFERRABLE",
                "omit the clause, and declare the key with NOT ENFORCED")
        }
        guard isDeclaration else {
            throw .unsupported(
                "an enforced FOREIGN KEY (REFERENCES)",
                "declare it without enforcement, with REFERENCES … NOT ENFORCED")
        }
        return ForeignKey(
            name: name, table: table, columns: columns,
            referencedTable: try parts.map(\.sqlKey) == createdAs.map(\.sqlKey)
                ? table : input.path.existing(parts), referencedColumns: referenced)
    }

    /// Takes `[CONSTRAINT name]` and some words. Nil without those words, and empty without a name.
    private func takeName(before words: String...) -> String? {
        let name = input.isAt("CONSTRAINT") ? input.tokens.name(input.position + 1) : nil
        var next = input.position + (name == nil ? 0 : 2)
        guard input.tokens.skip(words, at: &next) else { return nil }
        input.position = next
        return name ?? ""
    }

    private func takeColumns() throws(SQLError) -> [String] {
        try input.takeNames { "expected a column name in a FOREIGN KEY, but found \($0)" }
    }
}
