/// An `INSERT`, `UPDATE`, `DELETE` or `MERGE` as it is written. It doesn't depend on the table's definition.
package enum RowChange: Sendable, Equatable {
    case insert(SQLInsert)
    case edit(SQLEdit)

    package var table: String { head.table }
    /// What the statement's expressions call the table.
    package var alias: String { head.alias ?? table.sqlName }
    package var returning: SQLText? { head.returning }

    private var head: (table: String, alias: String?, returning: SQLText?) {
        switch self {
        case .insert(let insert): (insert.table, insert.alias, insert.returning)
        case .edit(let edit): (edit.table, edit.alias, edit.returning)
        }
    }
}

extension RowChange: CustomStringConvertible {
    /// A statement with the same meaning.
    package var description: String {
        var words: [String?]
        let target = "\(table.sqlName) AS \(alias)"
        switch self {
        case .insert(let insert):
            let ignores = insert.isIgnoring && insert.conflict == nil
            words = [
                "\(insert.prefix)INSERT",
                insert.isReplacing ? "OR REPLACE" : ignores ? "OR IGNORE" : nil,
                "INTO", insert.alias == nil ? table.sqlName : target,
                "\(insert.columnList)\(insert.overridesIdentity ? "OVERRIDING SYSTEM VALUE " : "")\(insert.source)",
            ]
            if let conflict = insert.conflict {
                words += [
                    "ON CONFLICT", conflict.target.map { "(\($0.sqlList))" }, "\(conflict.action)",
                ]
            }
        case .edit(let edit):
            switch edit.selection {
            case .filter(let joined, let condition):
                words =
                    edit.assignments.isEmpty
                    ? ["\(edit.prefix)DELETE FROM", target, joined.map { "USING \($0)" }]
                    : [
                        "\(edit.prefix)UPDATE", target, Self.text(edit.assignments),
                        joined.map { "FROM \($0)" },
                    ]
                words.append(condition.map { "WHERE \($0)" })
            case .merge(let source):
                words = ["\(edit.prefix)MERGE INTO", target, "USING", source.text, source.join]
                for clause in edit.clauses {
                    words += [
                        clause.match.rawValue, clause.condition.map { "AND \($0)" }, "THEN",
                        Self.text(clause.action),
                    ]
                }
            }
        }
        return (words + [returning.map { "RETURNING \($0)" }]).compactMap(\.self).joined(
            separator: " ")
    }

    private static func text(_ assignments: [SQLEdit.Assignment]) -> String {
        "SET "
            + assignments.map { "\($0.sqlName) = \($1?.parenthesized ?? "DEFAULT")" }.joined(
                separator: ", ")
    }

    private static func text(_ action: SQLEdit.Action) -> String {
        switch action {
        case .delete: return "DELETE"
        case .nothing: return "DO NOTHING"
        case .error(let message): return "ERROR \(message ?? "")"
        case .update(.listed): return "UPDATE \(text(action.assignments))"
        case .insert(.listed(_, [])): return "INSERT DEFAULT VALUES"
        case .insert(.listed(let columns, let expressions)):
            let row = expressions.map { $0?.description ?? "DEFAULT" }.joined(separator: ", ")
            return "INSERT \(columns.map { "(\($0.sqlList)) " } ?? "")VALUES (\(row))"
        case .update(let values), .insert(let values):
            return
                "\(action.removesRow ? "UPDATE" : "INSERT") BY \(values == .byName ? "NAME" : "POSITION")"
        }
    }
}
