/// Matches an `INSERT … VALUES` without subqueries, so that its rows depend only on its parameters.
package struct SQLValuesInsert {
    /// The text up to `VALUES`, inclusive.
    private let head: String
    private let rows: ParameterSites
    /// How many rows one run inserts.
    let rowCount: Int

    /// Nil for any other statement.
    package init?(_ sql: SQLText) {
        var reader = RowChangeReader(sql.tokens, at: 0)
        guard sql.tokens.isWord(0, "INSERT"), let insert = try? reader.insert() else { return nil }
        self.init(insert)
    }

    init?(_ insert: SQLInsert) {
        guard insert.prefix.isEmpty, !insert.isByName, let items = insert.valueRows,
            let first = items.first, let last = items.last, insert.source.subqueries.isEmpty
        else { return nil }
        head = "INSERT INTO \(insert.table.sqlName) \(insert.columnList)VALUES"
        rows = ParameterSites(insert.source.whole[first.lowerBound..<last.upperBound])
        rowCount = items.count
    }

    package var tokenCount: Int { rows.tokenCount }

    /// One statement for several runs, whose parameters are those of each run in turn.
    ///
    /// - Parameter positions: of each parameter of one run, by its identifier. Nil is returned if one is missing.
    package func text(runCount: Int, positions: [String: Int]) -> String? {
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
        if let action = conflict?.action,
            !ParameterSites(action).all.isEmpty || !action.subqueries.isEmpty
        {
            return nil
        }
        return returning == nil ? SQLValuesInsert(self)?.rowCount : nil
    }
}
