package import MarbleArrow
internal import MarbleSQLSyntax

extension ArrowSchema {
    /// Whether SQL can refer to each column by its name: none is empty, and no two differ only in case.
    package var hasDistinctSQLNames: Bool {
        Set<[UInt8]>(fields.map(\.name.sqlKey)).subtracting([[]]).count == fields.count
    }

    /// A select list of all columns, with an expression in place of some.
    ///
    /// It lists the columns if it can, because DuckDB binds `* REPLACE` in time proportional to columns times replacements.
    package func selectList(replacing expression: (ArrowField) -> String?) -> String {
        // Of names that differ only in case, SQL reaches the first.
        var names: Set<[UInt8]> = []
        let items: [String?] = fields.map { field in
            guard names.insert(field.name.sqlKey).inserted, !field.name.isEmpty else { return nil }
            return expression(field).map { "\($0) AS \(field.name.sqlName)" }
        }
        let replacements: [String] = items.compactMap { $0 }
        guard !replacements.isEmpty else { return "*" }
        guard hasDistinctSQLNames else {
            return "* REPLACE (\(replacements.joined(separator: ", ")))"
        }
        return zip(items, fields).map { $0 ?? $1.name.sqlName }.joined(separator: ", ")
    }
}
