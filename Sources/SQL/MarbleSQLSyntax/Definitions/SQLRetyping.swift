/// An action of `ALTER TABLE` that gives a column another type.
package struct SQLRetyping: Sendable, Equatable {
    package enum Kind: Sendable {
        /// `ALTER COLUMN … TYPE`.
        case cast
        /// The same with `USING`.
        case expression
        /// `ADD`, `DROP` or `RENAME` of a field of a struct.
        case field
    }

    package let kind: Kind
    /// As the statement spells it, without quotes.
    package let column: String
    /// What follows the table's name.
    package let action: SQLText

    /// Takes the action; nil for an action of another kind.
    init?(_ input: DefinitionCursor) throws(SQLError) {
        let (tokens, clauses) = (input.tokens, ColumnClauses(tokens: input.tokens))
        action = input.rest
        let isCast = input.skip("ALTER")
        guard isCast || input.skip("ADD") || input.skip("DROP") || input.skip("RENAME") else {
            return nil
        }
        _ = input.skip("COLUMN")
        if !isCast { _ = input.skip("IF", "NOT", "EXISTS") || input.skip("IF", "EXISTS") }
        guard let column = input.takeName(),
            isCast
                ? input.skip("TYPE") || input.skip("SET", "DATA", "TYPE") : input.skip(symbol: ".")
        else { return nil }
        let expression = tokens.first([isCast ? "USING" : "DEFAULT"], from: input.position)
        try clauses.check(input.position..<(expression ?? input.end), depth: 0)
        for place in input.rest.range where tokens.tokens[place].depth == 0 {
            guard !tokens.isSymbol(place, ",") else {
                throw .unsupported(
                    "ALTER TABLE with several actions", "run them as separate statements")
            }
            guard !isCast, !tokens.isWord(place - 1, "IS"), !tokens.isSymbol(place - 1, "."),
                clauses.beginsConstraint(place)
            else { continue }
            throw .unsupported("a constraint on a field of a struct", "add the field without it")
        }
        kind = !isCast ? .field : expression == nil ? .cast : .expression
        self.column = column
        input.position = input.end
    }
}
