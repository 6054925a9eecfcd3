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

    /// Reads the action at a position; nil for an action of another kind.
    init?(_ tokens: SQLTokens, action start: Int) throws(SQLError) {
        let end: Int = tokens.tokens.count
        var position: Int = start + 1
        func skip(_ words: String...) -> Bool { tokens.skip(words, at: &position) }
        _ = skip("COLUMN")
        let isCast: Bool = tokens.isWord(start, "ALTER")
        if !isCast { _ = skip("IF", "NOT", "EXISTS") || skip("IF", "EXISTS") }
        guard let column = tokens.name(position) else { return nil }
        position += 1
        guard
            isCast
                ? skip("TYPE") || skip("SET", "DATA", "TYPE")
                : tokens.isWord(start, "ADD", "DROP", "RENAME") && tokens.isSymbol(position, ".")
        else { return nil }
        let expression: Int? = tokens.first([isCast ? "USING" : "DEFAULT"], from: position)
        let definition: Range<Int> = position..<(expression ?? end)
        try ColumnClauses(tokens: tokens).check(definition, depth: 0)
        for place in position..<end where tokens.tokens[place].depth == 0 {
            guard !tokens.isSymbol(place, ",") else {
                throw .unsupported(
                    "ALTER TABLE with several actions", "run them as separate statements")
            }
            guard !isCast, !tokens.isWord(place - 1, "IS"), !tokens.isSymbol(place - 1, "."),
                tokens.areWords(place, ["NOT", "NULL"])
                    || tokens.isWord(place, "PRIMARY", "UNIQUE", "CHECK", "REFERENCES")
            else { continue }
            throw .unsupported("a constraint on a field of a struct", "add the field without it")
        }
        kind = !isCast ? .field : expression == nil ? .cast : .expression
        self.column = column
        action = tokens[start..<end]
    }
}
