internal import MarbleFlight

/// An action of `ALTER TABLE` that changes a default or a constraint.
package enum SQLConstraintChange: Sendable, Equatable {
    /// The expression is nil for `DROP DEFAULT`.
    case setDefault(column: String, expression: String?)
    case setNullable(column: String, Bool)
    case addPrimaryKey([String])
}

/// Reads the actions of `ALTER TABLE` that change defaults and constraints.
struct ConstraintClauses {
    let tokens: SQLTokens

    private var end: Int { tokens.tokens.count }

    /// Nil for another action.
    func change(at action: Int) throws(FlightError) -> SQLConstraintChange? {
        if tokens.isWord(action, "ALTER") {
            return try columnChange(at: action + (tokens.isWord(action + 1, "COLUMN") ? 2 : 1))
        }
        guard !tokens.areWords(action, ["DROP", "CONSTRAINT"]) else {
            throw .unsupported(
                "ALTER TABLE … DROP CONSTRAINT",
                "remove the constraint from the option checks or unique with the action alter_table"
            )
        }
        guard tokens.isWord(action, "ADD") else { return nil }
        let kind: Int = action + (tokens.isWord(action + 1, "CONSTRAINT") ? 3 : 1)
        guard !tokens.isWord(kind, "FOREIGN") else {
            throw .unsupported("FOREIGN KEY", ColumnClauses.supportedConstraints)
        }
        guard tokens.first(["CHECK"], from: action) == nil else {
            throw .unsupported(
                "adding a CHECK constraint to an existing table",
                "create a table that has it, copy the rows into it, and rename it")
        }
        return tokens.areWords(kind, ["PRIMARY", "KEY"])
            ? .addPrimaryKey(try keyColumns(at: kind + 2)) : nil
    }

    /// The position of `NOT NULL` in `ADD COLUMN`, if it ends the statement or precedes `DEFAULT`.
    func notNull(from start: Int) -> Int? {
        (start..<end).first {
            tokens.tokens[$0].depth == 0 && tokens.areWords($0, ["NOT", "NULL"])
                && !tokens.isWord($0 - 1, "IS")
                && ($0 + 2 == end || tokens.isWord($0 + 2, "DEFAULT"))
        }
    }

    private func columnChange(at position: Int) throws(FlightError) -> SQLConstraintChange? {
        guard let column = tokens.name(position), tokens.isWord(position + 1, "SET", "DROP") else {
            return nil
        }
        let isSet: Bool = tokens.isWord(position + 1, "SET")
        if tokens.areWords(position + 2, ["NOT", "NULL"]) {
            try expectEnd(at: position + 4)
            return .setNullable(column: column, !isSet)
        }
        guard tokens.isWord(position + 2, "DEFAULT") else { return nil }
        let start: Int = position + 3
        guard isSet else {
            try expectEnd(at: start)
            return .setDefault(column: column, expression: nil)
        }
        guard start < end else { throw .syntax("expected an expression after SET DEFAULT") }
        let expression: Range<Int> = tokens.items(start..<end)[0]
        try expectEnd(at: expression.upperBound)
        try ColumnClauses(tokens: tokens).check(expression, depth: 0)
        return .setDefault(column: column, expression: tokens.text(expression))
    }

    private func keyColumns(at position: Int) throws(FlightError) -> [String] {
        let malformed = FlightError.syntax("expected column names in parentheses after PRIMARY KEY")
        guard tokens.isSymbol(position, "("), let close = tokens.closing(position),
            tokens.isSymbol(close, ")")
        else { throw malformed }
        try expectEnd(at: close + 1)
        return try tokens.names(between: position, and: close) { _ in malformed }
    }

    private func expectEnd(at position: Int) throws(FlightError) {
        guard position < end else { return }
        throw .unsupported(
            "ALTER TABLE with \(tokens.text(position..<end)) after the action",
            "specify one action per statement")
    }
}
