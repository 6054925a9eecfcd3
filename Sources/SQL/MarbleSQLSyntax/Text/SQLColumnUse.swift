/// The columns of a table that some clauses may read, judged by their tokens.
package struct SQLColumnUse: Sendable {
    /// Nil if they may read columns without naming them.
    private let names: Set<[UInt8]>?

    /// - Parameter alias: what the clauses call the table, as it is written. Alone, it stands for the whole row.
    package init(by clauses: [SQLText?], alias: String) {
        let (clauses, row) = (clauses.compactMap(\.self), alias.unquotedName.sqlKey)
        let readsAll = clauses.map(\.tokens).contains { text in
            text.tokens.indices.contains { position in
                // `t.to_json()` is a call with the row.
                let isQualifier =
                    text.isSymbol(position + 1, ".") && !text.isSymbol(position + 3, "(")
                return text.selectsUnnamedColumns(position)
                    || text.name(position)?.sqlKey == row && !isQualifier
            }
        }
        names = readsAll ? nil : Set(clauses.flatMap(\.names).map(\.sqlKey))
    }

    package func mayRead(_ column: String) -> Bool { names?.contains(column.sqlKey) ?? true }

    /// Whether a query has one column for each item of its select list, whatever columns its tables have.
    package static func listsAllColumns(_ query: SQLText) -> Bool {
        let text = query.tokens
        let words: [String] = ["SELECT", "FROM", "UNION", "EXCEPT", "INTERSECT"]
        guard let start = text.first(words), text.isWord(start, "SELECT"),
            !text.tokens.indices.contains(where: {
                text.areWords($0, ["BY", "NAME"]) && text.isWord($0 - 1, "UNION", "ALL", "DISTINCT")
            })
        else { return false }
        return !(start..<(text.first(words, from: start + 1) ?? text.tokens.count)).contains {
            text.selectsUnnamedColumns($0) || text.isWord($0, "UNNEST", "UNLIST", "ON")
        }
    }
}

extension SQLTokens {
    func selectsUnnamedColumns(_ position: Int) -> Bool {
        isStar(position) || isWord(position, "COLUMNS") || isSymbol(position, "#")
    }

    /// Whether a `*` is neither that of `count(*)` nor known to stand between two operands.
    func isStar(_ position: Int) -> Bool {
        guard isSymbol(position, "*") else { return false }
        if isSymbol(position - 1, "(") { return !isWord(position - 2, "COUNT") }
        guard position > 0, position + 1 < tokens.count else { return true }
        return ",.:[{=<>+-/%|&^~@".contains { isSymbol(position - 1, $0) }
            || isWord(position - 1, "SELECT", "DISTINCT", "ALL", "BY", "RETURNING")
            || followsDistinctOn(position) || ",)]}".contains { isSymbol(position + 1, $0) }
            || isWord(
                position + 1, "FROM", "EXCLUDE", "EXCEPT", "RENAME", "LIKE", "ILIKE", "GLOB",
                "SIMILAR")
    }

    private func followsDistinctOn(_ position: Int) -> Bool {
        isSymbol(position - 1, ")")
            && (0..<position).contains { isWord($0 - 1, "ON") && closing($0) == position - 1 }
    }
}
