/// A part of a statement with which DuckDB would consult its own catalog.
package enum CatalogReference {
    /// `SHOW TABLES`, with the parts of the name after `FROM`, if there is one.
    case tables([String])
    case schemas
    /// `SHOW name`, for a table, view or setting.
    case shown(String)
    /// A function that is qualified with `system`, in lowercase.
    case systemFunction(String)

    /// - Parameter replacement: returns nil to keep a reference.
    package static func replace<Failure>(
        in sql: SQLText, by replacement: (CatalogReference) throws(Failure) -> String?
    ) throws(Failure) -> SQLText {
        let tokens = sql.tokens
        var replacements: [SQLTokens.Replacement] = []
        for start in tokens.tokens.indices where start >= replacements.last?.range.upperBound ?? 0 {
            guard let (found, end) = read(tokens, at: start), let text = try replacement(found)
            else { continue }
            replacements.append((start..<end, text))
        }
        return SQLText(tokens.replacing(replacements))
    }

    private static func read(_ tokens: SQLTokens, at start: Int) -> (CatalogReference, end: Int)? {
        if tokens.beginsTableListing(start), tokens.isWord(start + 2, "FROM") {
            guard let (parts, end) = tokens.dottedName(at: start + 3), parts.count <= 2,
                !tokens.isSymbol(end, ".")
            else { return nil }
            return (.tables(parts), end)
        }
        if tokens.beginsTableListing(start) || tokens.areWords(start, ["PRAGMA", "SHOW_TABLES"]) {
            return (.tables([]), start + 2)
        }
        if tokens.areWords(start, ["SHOW", "SCHEMAS"]) { return (.schemas, start + 2) }
        if tokens.isWord(start, "SHOW"), !tokens.isWord(start + 1, "TABLES", "DATABASES", "ALL"),
            start + 2 == tokens.tokens.count || tokens.isSymbol(start + 2, ")")
        {
            return tokens.name(start + 1).map { (.shown($0), start + 2) }
        }
        guard tokens.name(start)?.sqlKey == "system".sqlKey,
            let (parts, end) = tokens.dottedName(at: start),
            parts.count > 1, tokens.isSymbol(end, "(")
        else { return nil }
        return (.systemFunction(parts[parts.count - 1].lowercased()), end)
    }

    /// Has a statement read a substitute instead of a view of `information_schema`.
    package static func replace(view: String, by substitute: String, in sql: SQLText) -> SQLText {
        func isOriginal(_ parts: [String]) -> Bool {
            [["information_schema", view], ["system", "information_schema", view]].contains(
                parts.map { $0.lowercased() })
        }
        guard case let tokens = sql.tokens, !tokens.isUnbalanced
        else { return sql }
        var replacements: [(range: Range<Int>, text: String)] =
            TableReferences(tokens, from: 0).references.filter { isOriginal($0.parts) }.map {
                ($0.range, substitute + ($0.takesAlias ? " AS \(view.sqlName) " : " "))
            }
        guard !replacements.isEmpty else { return sql }
        let taken: Set<Int> = Set(replacements.flatMap(\.range))
        // The qualifiers of columns.
        for start in tokens.tokens.indices where !tokens.isSymbol(start - 1, ".") {
            guard !taken.contains(start), let parts = tokens.dottedName(at: start)?.0,
                let count = [2, 3].first(where: { isOriginal(Array(parts.prefix($0))) }),
                case let end = start + 2 * count - 1, tokens.isSymbol(end, ".")
            else { continue }
            replacements.append((start..<end, view.sqlName))
        }
        return SQLText(tokens.replacing(replacements))
    }
}
