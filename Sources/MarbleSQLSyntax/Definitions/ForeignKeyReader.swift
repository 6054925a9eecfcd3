internal import MarbleQuery

/// Reads the foreign keys of a table, and refuses those that would have to be enforced.
struct ForeignKeyReader {
    let tokens: SQLTokens
    let path: SQLSearchPath
    /// The stored name.
    let table: String
    /// Its name in a `CREATE TABLE`, under which the search path doesn't find it yet.
    var createdAs: [String] = []

    /// `[CONSTRAINT name] FOREIGN KEY (…) REFERENCES …`; nil for another item.
    func constraint(_ item: Range<Int>) throws(SQLError) -> ForeignKey? {
        var position: Int = item.lowerBound
        let name: String = name(at: &position)
        guard tokens.skip(["FOREIGN", "KEY"], at: &position) else { return nil }
        let columns: [String] = try names(at: &position)
        guard !columns.isEmpty, let key = try references(name, columns, at: &position),
            position == item.upperBound
        else {
            throw .syntax(
                "expected FOREIGN KEY (columns) REFERENCES table (columns) NOT ENFORCED, but found \(tokens.text(item))"
            )
        }
        return key
    }

    /// `[CONSTRAINT name] REFERENCES …` in a column's definition; nil for another clause.
    func clause(of column: String, at position: inout Int) throws(SQLError) -> ForeignKey? {
        var next: Int = position
        guard let key = try references(name(at: &next), [column], at: &next) else { return nil }
        position = next
        return key
    }

    private func references(_ name: String, _ columns: [String], at position: inout Int)
        throws(SQLError) -> ForeignKey?
    {
        guard tokens.skip(["REFERENCES"], at: &position) else { return nil }
        guard let (parts, next) = tokens.dottedName(at: position) else {
            throw .syntax("expected a table name after REFERENCES")
        }
        position = next
        let referenced: [String] = try names(at: &position)
        let defaults: [[String]] = [
            ["MATCH", "SIMPLE"], ["ON", "DELETE", "NO", "ACTION"],
            ["ON", "UPDATE", "NO", "ACTION"], ["NOT", "DEFERRABLE"], ["INITIALLY", "IMMEDIATE"],
        ]
        var isDeclaration: Bool = false
        repeat {
            if tokens.skip(["NOT", "ENFORCED"], at: &position) { isDeclaration = true }
        } while defaults.contains(where: { tokens.skip($0, at: &position) })
        guard !tokens.isWord(position, "ON", "MATCH", "DEFERRABLE", "INITIALLY") else {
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
                ? table : path.existing(parts), referencedColumns: referenced)
    }

    private func name(at position: inout Int) -> String {
        guard tokens.isWord(position, "CONSTRAINT"), let name = tokens.name(position + 1) else {
            return ""
        }
        position += 2
        return name
    }

    /// Empty if there is no list.
    private func names(at position: inout Int) throws(SQLError) -> [String] {
        guard tokens.isSymbol(position, "("), let close = tokens.closing(position) else {
            return []
        }
        defer { position = close + 1 }
        return try tokens.names(between: position, and: close) {
            SQLError.syntax("expected a column name in a FOREIGN KEY, but found \($0)")
        }
    }
}
