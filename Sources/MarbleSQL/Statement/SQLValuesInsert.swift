/// An `INSERT … VALUES` without subqueries, so that its rows depend only on its parameters.
struct SQLValuesInsert {
    /// The text up to `VALUES`, inclusive.
    private let head: String
    private let rows: ParameterSites
    /// How many rows one run inserts.
    let rowCount: Int

    /// Nil for any other statement.
    init?(_ sql: String) {
        let text = SQLTokens(sql)
        guard text.areWords(0, ["INSERT", "INTO"]), text.tokens.count > 3, !text.isUnbalanced,
            text.subqueries.isEmpty
        else { return nil }
        let keyword: Int = text.isSymbol(3, "(") ? (text.closing(3) ?? 0) + 1 : 3
        guard text.isWord(keyword, "VALUES") else { return nil }
        let range: Range<Int> = keyword + 1..<text.tokens.count
        let items: [Range<Int>] = text.items(range)
        guard let last = items.last,
            items.allSatisfy({ item in
                !item.isEmpty && text.isSymbol(item.lowerBound, "(")
                    && text.closing(item.lowerBound) == item.upperBound - 1
            })
        else { return nil }
        head = text.text(0..<keyword + 1)
        rows = ParameterSites(text.text(range.lowerBound..<last.upperBound))
        rowCount = items.count
    }

    var tokenCount: Int { rows.text.tokens.count }

    /// One statement for several runs, whose parameters are those of each run in turn.
    ///
    /// - Parameter positions: of each parameter of one run, by its identifier. Nil is returned if one is missing.
    func text(runCount: Int, positions: [String: Int]) -> String? {
        let own: [Int] = rows.all.compactMap { positions[$0.identifier] }
        guard own.count == rows.all.count, Set(own).count == positions.count else { return nil }
        let runs: [String] = (0..<runCount).map { run in
            rows.statement { "$\(run * positions.count + own[$0] + 1)" }
        }
        return "\(head) \(runs.joined(separator: ", "))"
    }
}

extension SQLInsert {
    /// How many rows each run inserts; nil unless they and the conflict clause read nothing but the conflicting row, and only
    /// the rows have parameters.
    package var independentRowCount: Int? {
        let action = ParameterSites(conflict?.action ?? "")
        guard returning == nil, action.all.isEmpty, action.text.subqueries.isEmpty else {
            return nil
        }
        return SQLValuesInsert(text)?.rowCount
    }
}
