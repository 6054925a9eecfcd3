/// Matches an `UPDATE` or `DELETE` that compares columns with values, and sets columns to values or adds values to them.
package struct SQLPointChange: Sendable {
    /// `column = value`, `column = column + value` or `column = column - value`.
    package struct Assignment: Sendable {
        package enum Operation: Sendable { case set, add, subtract }

        package var column: String
        package var operation: Operation
        package var value: SQLLiteral
    }

    /// Empty for a `DELETE`.
    package private(set) var assignments: [Assignment] = []
    /// The values that columns must have.
    package let values: [(column: String, value: SQLLiteral)]

    package init?(_ edit: SQLEdit) {
        guard let condition = edit.plainCondition else { return nil }
        var reader = SQLLiteralReader(condition.whole)
        for (column, expression) in edit.assignments {
            guard let expression else { return nil }
            reader.move(to: expression)
            var operation = Assignment.Operation.set
            if let operand = reader.takeName() {
                operation = reader.take("+") ? .add : reader.take("-") ? .subtract : .set
                guard operation != .set, operand.utf8.elementsEqual(column.utf8) else { return nil }
            }
            guard let value = reader.takeLiteral(), reader.isAtEnd else { return nil }
            assignments.append(Assignment(column: column, operation: operation, value: value))
        }
        reader.move(to: condition)
        guard let values = reader.takeCondition() else { return nil }
        self.values = values
    }
}
