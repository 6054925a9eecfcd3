/// A `CREATE TYPE`, a `DROP TYPE`, or an `ALTER TABLE` that gives a column another type.
package struct SQLTypeChange: Sendable, Equatable {
    package enum Action: Sendable, Equatable {
        /// `query` gives the labels of an `ENUM`, and is a part of `definition`.
        case create(definition: String, query: String?, isReplacing: Bool)
        case drop(isCascading: Bool)
        case retype(SQLRetyping)
    }

    /// The stored name of the type, or of the altered table.
    package var name: String
    package var action: Action
    /// `IF NOT EXISTS` or `IF EXISTS`.
    package var isConditional: Bool

    package var isDrop: Bool { if case .drop = action { true } else { false } }

    /// Whether `name` is that of a table.
    package var altersTable: Bool { if case .retype = action { true } else { false } }

    /// Whether it leaves existing types as they are.
    package var onlyCreates: Bool { if case .create(_, _, false) = action { true } else { false } }

    /// Nil for any other statement.
    init?(_ tokens: SQLTokens, path: SQLSearchPath) throws(SQLError) {
        let end: Int = tokens.tokens.count
        var position: Int = 0
        func skip(_ words: String...) -> Bool { tokens.skip(words, at: &position) }
        if skip("ALTER", "TABLE") {
            isConditional = skip("IF", "EXISTS")
            guard let (parts, next) = tokens.dottedName(at: position),
                let retyping = try SQLRetyping(tokens, action: next)
            else { return nil }
            (name, action) = (try path.existing(parts), .retype(retyping))
            return
        }
        let isDrop: Bool = skip("DROP")
        guard isDrop || skip("CREATE") else { return nil }
        let isReplacing: Bool = !isDrop && skip("OR", "REPLACE")
        let isTemporary: Bool = !isDrop && (skip("TEMP") || skip("TEMPORARY"))
        guard skip("TYPE") else { return nil }
        isConditional = isDrop ? skip("IF", "EXISTS") : skip("IF", "NOT", "EXISTS")
        guard !isReplacing || !isConditional else {
            throw .syntax("OR REPLACE can't be combined with IF NOT EXISTS")
        }
        guard let (parts, next) = tokens.dottedName(at: position) else {
            throw .syntax("expected a name after TYPE")
        }
        position = next
        name = try isDrop ? path.type(parts) : path.created(parts, isTemporary: isTemporary)
        if isDrop {
            action = .drop(isCascading: !skip("RESTRICT") && skip("CASCADE"))
            guard position == end else {
                throw .unsupported(
                    "DROP TYPE with \(tokens.text(position..<end)) after the name",
                    "specify one type per statement")
            }
            return
        }
        guard skip("AS"), position < end else {
            throw .syntax("expected AS and a type after the name in CREATE TYPE")
        }
        try ColumnClauses(tokens: tokens).check(position..<end, depth: 0)
        let hasQuery: Bool =
            tokens.isWord(position, "ENUM") && tokens.isSymbol(position + 1, "(")
            && tokens.closing(position + 1) == end - 1
            && (tokens.beginsQuery(position + 2) || tokens.isSymbol(position + 2, "("))
        action = .create(
            definition: tokens.text(position..<end),
            query: hasQuery ? tokens.text(position + 2..<end - 1) : nil, isReplacing: isReplacing)
    }
}
