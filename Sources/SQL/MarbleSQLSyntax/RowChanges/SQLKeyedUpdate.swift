/// Matches an `UPDATE` of the rows with some values, whose new values are expressions without subqueries.
///
/// Unless those read the row, an `INSERT` can compute them for many rows of parameters at once.
package struct SQLKeyedUpdate {
    /// The values that columns must have.
    package let values: [(column: String, value: SQLLiteral)]
    /// The new values, separated by commas.
    package let expressions: String
    /// For each parameter of `expressions`, its position among those of the update.
    package let positions: [Int]
    /// How many parameters the update has.
    package let parameterCount: Int

    package init?(_ edit: SQLEdit) {
        let assigned = edit.assignments.compactMap(\.value)
        guard let condition = edit.plainCondition, case let text = condition.whole,
            !assigned.isEmpty, assigned.count == edit.assignments.count, text.subqueries.isEmpty
        else { return nil }
        let sites = ParameterSites(SQLText(text)).all
        let numbers = sites.compactMap { Int($0.identifier) }
        let isAnonymous = sites.map { text.text($0.tokens) == "?" }
        parameterCount = Set(numbers).count
        guard numbers.count == sites.count,
            Set(numbers) == Set((0..<parameterCount).map { $0 + 1 }),
            Set(isAnonymous).count == 1
        else { return nil }
        let own = Dictionary(uniqueKeysWithValues: zip(sites.map(\.tokens.lowerBound), numbers))
            .filter { $0.key < condition.range.lowerBound }
        var reader = SQLLiteralReader(text, condition.range)
        if isAnonymous[0] { reader.parameterCount = own.count }
        guard let values = reader.takeCondition() else { return nil }
        let used = Set(own.values).sorted()
        let renumbered = Dictionary(uniqueKeysWithValues: zip(used, 1...))
        let digits = Set(sites.flatMap { $0.tokens.dropFirst() })
        expressions = assigned.map { value in
            let parameters = value.range.enumerated().compactMap { offset, position in
                (digits.contains(position) ? "" : own[position].map { " $\(renumbered[$0] ?? 1) " })
                    .map { (offset..<offset + 1, $0) }
            }
            return "(\(value.tokens.text(replacing: parameters)))"
        }.joined(separator: ", ")
        (self.values, positions) = (values, used.map { $0 - 1 })
    }
}
