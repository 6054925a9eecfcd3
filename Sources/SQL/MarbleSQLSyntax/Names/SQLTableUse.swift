/// How a query with stored names uses its tables and views, judged by its tokens.
package struct SQLTableUse {
    private let tokens: SQLTokens
    private let found: TableReferences

    package init(_ query: String) {
        tokens = SQLTokens(query)
        found = TableReferences(tokens, from: 0)
    }

    /// Whether a name occurs in the query.
    package func mentions(_ name: String) -> Bool {
        let key = name.sqlKey
        return tokens.tokens.indices.contains { tokens.name($0)?.sqlKey == key }
    }

    /// The contents of its string literals. One with escapes is returned as it is written.
    package var strings: [String] {
        tokens.tokens.indices.filter(tokens.isText).map {
            tokens.anyString($0..<$0 + 1) ?? tokens.text($0..<$0 + 1)
        }
    }

    /// Whether the result may depend on columns that the query doesn't mention.
    package var readsUnnamedColumns: Bool {
        let hasStar = tokens.tokens.indices.contains {
            tokens.selectsUnnamedColumns($0)
                || tokens.isWord(
                    $0, "NATURAL", "PIVOT", "PIVOT_WIDER", "UNPIVOT", "PIVOT_LONGER", "TABLE",
                    "SUMMARIZE", "DESCRIBE", "SHOW")
        }
        return hasStar || passesTables
            || references.contains { !hasSelectList($0) || readsRows(of: $0) }
    }

    /// The query with other items of `FROM` in place of some tables, whose names stay as aliases.
    package func replacing(_ items: [(table: String, item: String)]) -> String {
        func item(_ name: String?) -> String? {
            items.first { $0.table.sqlKey == name?.sqlKey }?.item
        }
        var replacements: [SQLTokens.Replacement] = []
        for reference in references {
            guard let name = reference.parts.last, let item = item(name) else { continue }
            let start = reference.range.lowerBound
            if tokens.isWord(start - 1, "TABLE") {
                replacements.append(
                    (start - 1..<reference.range.upperBound, "FROM \(item) AS \(name.sqlName)"))
            } else {
                let alias = reference.takesAlias ? " AS \(name.sqlName)" : ""
                // A quoted alias may follow without a space.
                let end = reference.range.upperBound
                let isJoined =
                    end < tokens.tokens.count && tokens.name(end) != nil
                    && tokens.tokens[end].range.lowerBound
                        == tokens.tokens[end - 1].range.upperBound
                replacements.append((reference.range, item + alias + (isJoined ? " " : "")))
            }
        }
        // An alias has no schema, so `main.t.c` becomes `t.c`.
        let qualifiers = [
            SQLSearchPath.catalogName, SQLSearchPath.temporaryName, SQLSearchPath.defaultSchema,
        ].map(\.sqlKey)
        for start in tokens.tokens.indices where !tokens.isSymbol(start - 1, ".") {
            guard let (parts, end) = tokens.dottedName(at: start),
                let count = parts.firstIndex(where: { !qualifiers.contains($0.sqlKey) }), count > 0,
                count + 1 < parts.count || tokens.isSymbol(end, "."), item(parts[count]) != nil,
                !replacements.contains(where: { $0.range.contains(start) })
            else { continue }
            replacements.append((start..<start + 2 * count, ""))
        }
        let text = tokens.text(
            replacing: replacements.sorted { $0.range.lowerBound < $1.range.lowerBound })
        guard passesTables, !items.isEmpty else { return text }
        let tables = items.map { "\($0.table.sqlName) AS NOT MATERIALIZED (FROM \($0.item))" }
        return "WITH \(tables.joined(separator: ", ")) SELECT * FROM (\(text)\n)"
    }

    private var references: [TableReferences.Reference] {
        found.references.filter { !found.isCommonTable($0.parts, at: $0.range.lowerBound) }
    }

    /// Whether a table function gets a query or the name of a table.
    private var passesTables: Bool {
        found.calls.contains {
            $0.function == "query" || SQLResolvedText.tableArgumentFunctions.contains($0.function)
        }
    }

    /// Whether `SELECT` precedes a table in the same parentheses.
    private func hasSelectList(_ reference: TableReferences.Reference) -> Bool {
        let depth = tokens.tokens[reference.range.lowerBound].depth
        let start = (0..<reference.range.lowerBound).last {
            tokens.tokens[$0].depth < depth
                || tokens.tokens[$0].depth == depth
                    && tokens.isWord($0, "SELECT", "UNION", "INTERSECT", "EXCEPT")
        }
        return start.map { tokens.isWord($0, "SELECT") } ?? false
    }

    /// Whether a table's columns get aliases by their positions, or its name may stand for a whole row.
    private func readsRows(of reference: TableReferences.Reference) -> Bool {
        let end = reference.range.upperBound
        let alias = reference.takesAlias ? end - 1 : tokens.isWord(end, "AS") ? end + 1 : end
        guard let key = tokens.name(alias)?.sqlKey, !tokens.isSymbol(alias + 1, "("),
            !tokens.isSymbol(reference.range.lowerBound - 1, ":")
        else { return true }
        return tokens.tokens.indices.contains { position in
            position != alias && tokens.name(position)?.sqlKey == key
                && (!tokens.isSymbol(position + 1, ".") || tokens.isSymbol(position + 3, "("))
                && !found.references.contains { $0.range.contains(position) }
        }
    }
}
