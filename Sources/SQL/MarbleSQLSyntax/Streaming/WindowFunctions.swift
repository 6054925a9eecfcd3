/// Replaces the windowing table functions in a statement with subqueries, which DuckDB and the planner of views both understand.
enum WindowFunctions {
    private static let columns: [String] = ["window_start", "window_end"]

    /// - Parameter start: where the query or the change of rows begins.
    static func expanded(in given: SQLTokens, from start: Int, path: SQLSearchPath) throws(SQLError)
        -> SQLTokens
    {
        let found = positions(in: given, from: start)
        guard !found.isEmpty else { return given }
        // Flink encloses the call in `TABLE(…)`.
        var unwrapping: [SQLTokens.Replacement] = []
        for name in found where given.isSymbol(name - 1, "(") && given.isWord(name - 2, "TABLE") {
            guard let close = given.closing(name - 1), given.closing(name + 1) == close - 1 else {
                continue
            }
            unwrapping += [(name - 2..<name, " "), (close..<close + 1, " ")]
        }
        var tokens = given.replacing(unwrapping)
        // A call's subquery is searched once the call around it has been replaced.
        for _ in 0..<depthMax {
            let references = TableReferences(tokens, from: start)
            let opens = Set(references.calls.map { $0.source.lowerBound - 1 })
            let calls = positions(in: tokens, from: start).filter { opens.contains($0 + 1) }
            guard !calls.isEmpty else { return tokens }
            let definesColumns =
                found.count > 1
                || (start..<tokens.tokens.count).contains {
                    tokens.isWord($0, "AS") && tokens.isWord($0 + 1, "WINDOW_START", "WINDOW_END")
                }
            var (replacements, end): ([SQLTokens.Replacement], Int) = ([], 0)
            for name in calls where name >= end {
                guard let kind = tokens.word(name).flatMap(WindowCall.Kind.init),
                    let close = tokens.closing(name + 1)
                else { continue }
                let call = try WindowCall(kind, at: name + 1, in: tokens)
                let parts = tokens.dottedName(at: call.source.lowerBound)?.parts
                let mayClash =
                    if let parts, !references.isCommonTable(parts, at: name) {
                        hasColumns(parts, path)
                    } else {
                        definesColumns
                            || TableReferences(tokens, from: start).references.contains {
                                hasColumns($0.parts, path)
                            }
                            || call.source.contains {
                                tokens.dottedName(at: $0).map { hasColumns($0.parts, path) } == true
                            }
                    }
                let (before, after) = call.subquery(mayClash: mayClash)
                let hasAlias =
                    tokens.isIdentifier(close + 1)
                    && !TableReferences.followingWords.contains(tokens.word(close + 1) ?? "")
                    || tokens.isSymbol(name - 1, ":")
                let alias = hasAlias ? nil : call.name
                replacements += [
                    (name..<call.source.lowerBound, before),
                    (
                        call.source.upperBound..<close + 1,
                        " \(after)\(alias.map { " AS \($0.sqlName)" } ?? "") "
                    ),
                ]
                end = close
            }
            tokens = tokens.replacing(replacements)
        }
        throw SQLError(.invalid, "windowing functions are nested more than \(depthMax) levels deep")
    }

    private static let depthMax: Int = 16

    /// The positions of the names that may be such calls.
    private static func positions(in tokens: SQLTokens, from start: Int) -> [Int] {
        (start..<max(start, tokens.tokens.count)).filter {
            tokens.isSymbol($0 + 1, "(") && tokens.isIdentifier($0)
                && tokens.isWord($0, "TUMBLE", "HOP", "SESSION") && !tokens.isSymbol($0 - 1, ".")
        }
    }

    private static func hasColumns(_ parts: [String], _ path: SQLSearchPath) -> Bool {
        guard let stored = try? path.relation(parts)?.stored else { return false }
        return path.catalog?.columnNames(of: stored).contains { columns.contains($0.lowercased()) }
            == true
    }
}
