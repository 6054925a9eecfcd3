/// An `UPDATE` of the rows with some values, whose new values are expressions without subqueries.
///
/// Unless those read the row, an `INSERT` can compute them for many rows of parameters at once.
package struct SQLKeyedUpdate {
    package private(set) var columns: [String] = []
    /// The values that columns must have.
    package let values: [(column: String, value: SQLLiteral)]
    /// The new values, separated by commas.
    package let expressions: String
    /// For each parameter of `expressions`, its position among those of the update.
    package let positions: [Int]
    /// How many parameters the update has.
    package let parameterCount: Int

    /// Nil for any other statement.
    package init?(_ sql: String) {
        let sites = ParameterSites(sql)
        let numbers: [Int] = sites.all.compactMap { Int($0.identifier) }
        parameterCount = Set(numbers).count
        guard numbers.count == sites.all.count,
            Set(numbers) == Set((0..<parameterCount).map { $0 + 1 })
        else { return nil }
        let text = SQLTokens(sites.statement { "$\(numbers[$0])" })
        guard let set = text.first(["SET"]), let condition = text.first(["WHERE"], from: set),
            text.subqueries.isEmpty, text.first(["FROM"], from: set) == nil
        else { return nil }
        var head = SQLLiteralReader(text, 0..<set)
        var tail = SQLLiteralReader(text, condition + 1..<text.tokens.count)
        guard head.take("UPDATE"), head.takeTable() != nil, head.isAtEnd,
            let values = tail.takeValues(separatedBy: "AND"), tail.isAtEnd
        else { return nil }
        var expressions: [String] = []
        for item in text.items(set + 1..<condition) {
            guard item.count > 2, let column = text.name(item.lowerBound),
                text.isSymbol(item.lowerBound + 1, "="),
                !text.isWord(item.lowerBound + 2, "DEFAULT")
            else { return nil }
            columns.append(column)
            expressions.append("(\(text.text(item.dropFirst(2))))")
        }
        let row: (text: String, numbers: [Int]) = SQLTokens(expressions.joined(separator: ", "))
            .numberingParameters()
        self.values = values
        self.expressions = row.text
        positions = row.numbers.map { $0 - 1 }
    }
}
