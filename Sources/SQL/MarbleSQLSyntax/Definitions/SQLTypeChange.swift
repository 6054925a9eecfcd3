/// A `CREATE TYPE` or a `DROP TYPE`.
package struct SQLTypeChange: Sendable, Equatable {
    package enum Action: Sendable, Equatable {
        /// `query` gives the labels of an `ENUM`, and is a part of `definition`.
        case create(definition: SQLText, query: SQLText?, isReplacing: Bool)
        case drop(isCascading: Bool)
    }

    /// The stored name.
    package var name: String
    package var action: Action
    /// `IF NOT EXISTS` or `IF EXISTS`.
    package var isConditional: Bool

    package var isDrop: Bool { if case .drop = action { true } else { false } }

    var isReplacing: Bool { if case .create(_, _, true) = action { true } else { false } }

    /// Reads what follows `CREATE TYPE`.
    init(_ input: DefinitionCursor, isTemporary: Bool) throws(SQLError) {
        let ifExists = try input.takeIfExists()
        isConditional = ifExists == .keep
        name = try input.path.created(
            input.takeParts("a name after TYPE"), isTemporary: isTemporary)
        guard input.skip("AS"), !input.isAtEnd else {
            throw .syntax("expected AS and a type after the name in CREATE TYPE")
        }
        let definition = input.rest
        try ColumnClauses(tokens: input.tokens).check(definition.range, depth: 0)
        let hasQuery =
            input.skip("ENUM") && input.tokens.isParenthesized(input.rest.range)
            && input.skip(symbol: "(") && input.isAtQuery
        let query = hasQuery ? input.tokens[input.rest.range.dropLast()] : nil
        action = .create(definition: definition, query: query, isReplacing: ifExists == .replace)
    }

    /// Reads what follows `DROP TYPE`.
    init(dropping input: DefinitionCursor) throws(SQLError) {
        isConditional = input.skip("IF", "EXISTS")
        name = try input.path.type(input.takeParts("a name after TYPE"))
        action = .drop(isCascading: input.takeCascade())
        try input.expectEnd(of: "DROP TYPE", after: "the name", "specify one type per statement")
    }
}
